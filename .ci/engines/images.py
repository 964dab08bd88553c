"""Searches the crash states of one system, until enough images have passed.

Fails if any run does, or if over a quarter of them are unknown.

Usage: images.py PERJURY IMAGES STORE OPTIONS-OF-TEST…. Of an option `--name=a|b`, each run gets one value.
Hunts would spend much of the time on recordings.
"""

import json
import os
import random
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

MAX_RUNS = 200
perjury, wanted, store, *options = sys.argv[1:]
counts: list[dict[str, int]] = []
failures: list[Path] = []
exit_codes: list[int] = []


def passed() -> int:
    return sum(count["images"] - count["unknown"] for count in counts)


def search(seed: int) -> None:
    if failures or passed() >= int(wanted):
        return
    rng, folder = random.Random(seed), Path(store, str(seed))
    command = [perjury, "test", "--crash-states=1m", "--time-limit=3s", f"--seed={seed}", f"--store={folder}"]
    for name, _, values in (option.rpartition("=") for option in options):
        command.append(f"{name}={rng.choice(values.split('|'))}")
    run = subprocess.run(command, capture_output=True, text=True, check=False)
    exit_codes.append(run.returncode)
    if run.returncode not in (0, 2):
        failures.append(folder)
        print(run.stderr, run.stdout, flush=True)
        return
    if count := json.loads((folder / "latest/verdict.json").read_text())["coverage"].get("crash_states"):
        counts.append(count)
    print(f"      seed {seed}: {run.stdout.strip().splitlines()[0]}", flush=True)


with ThreadPoolExecutor(int(os.environ.get("JOBS", "3"))) as pool:
    list(pool.map(search, range(1, MAX_RUNS + 1)))
unknown = sum(count["unknown"] for count in counts)
print(f"      {passed()} images of {len(counts)} recordings have passed, and {unknown} have no verdict")
if failures or passed() < int(wanted) or exit_codes.count(2) > len(exit_codes) / 4:
    sys.exit(f"FAIL  the runs are in {store}")
