"""Hunts only the crash states of one system, until enough images have passed. Fails if any run does.

Usage: images.py PERJURY IMAGES STORE ARGUMENTS-OF-HUNT…
"""

import json
import subprocess
import sys
from pathlib import Path

MAX_ROUNDS = 60


def main(perjury: str, wanted: str, store: str, *arguments: str) -> None:
    passed = 0
    for seed in range(1, MAX_ROUNDS + 1):
        options = ["--crash-states", "--for", "2m", "--seed", str(seed), "--store", store]
        status = subprocess.call([perjury, "hunt", *arguments, *options, *["--continue"] * (seed > 1)])
        # A short hunt is unknown if some workload had only one run, and that was.
        if status not in (0, 2):
            sys.exit(f"FAIL  exit {status}; the runs are in {store}")
        latest = max(Path(store).rglob("hunt.json"), key=lambda path: path.stat().st_mtime)
        counts = json.loads(latest.read_text())["crash_states"]
        passed += counts["images"] - counts["unknown"]
        print(f"      {passed} of {wanted} images have passed", flush=True)
        if passed >= int(wanted):
            return
    sys.exit(f"FAIL  too few images have a verdict; the runs are in {store}")


main(*sys.argv[1:])
