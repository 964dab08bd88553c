#!/usr/bin/env python3
"""Scores default hunts on mutants of the bundled Raft, which run as an external system.

A hash of its name puts each mutant into one of two halves. Tune on `tuning`, and score `held-out` once, when the design is final.
`correct` hunts Raft without a mutant, where any finding is a false positive.
"""

import argparse
import hashlib
import json
import re
import subprocess
import tempfile
import time
from pathlib import Path

FOLDER = Path(__file__).resolve().parent
HALVES = ["tuning", "held-out"]


def mutants_of(half: str) -> list[str]:
    names = [line for line in (FOLDER / "mutants.txt").read_text().splitlines() if not line.startswith("#")]
    return [name for name in names if HALVES[hashlib.sha256(name.encode()).digest()[0] % 2] == half]


def exposing_settings(perjury: Path) -> dict[str, str]:
    listed = subprocess.run([perjury, "list", "mutants", "--json"], capture_output=True, check=True).stdout
    return {row["name"]: row["settings"].replace(",", "") for row in map(json.loads, listed.splitlines())}


def hunt(command: list[str]) -> tuple[float, str] | None:
    """Returns the seconds until the first invalid run, and its line."""
    began, found = time.monotonic(), None
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as process:
        assert process.stdout
        lines = []
        for line in process.stdout:
            lines.append(line)
            if not found and re.match(r"seed \d+, .*?: invalid\.", line):
                found = (time.monotonic() - began, line.strip())
                process.terminate()
    if not found and process.returncode not in (0, 2):
        raise SystemExit("".join(lines))
    return found


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("perjury", type=Path, help="the build whose Raft is tested")
    parser.add_argument("half", choices=[*HALVES, "correct"])
    parser.add_argument("--hunter", type=Path, help="another build to hunt with")
    parser.add_argument("--only", default="", help="a regular expression for the mutants")
    parser.add_argument("--limit", default="2m")
    parser.add_argument("--seed", default="1")
    args = parser.parse_args()
    perjury = args.perjury.resolve()
    settings = exposing_settings(perjury)
    names = [""] if args.half == "correct" else [one for one in mutants_of(args.half) if re.search(args.only, one)]
    score = 0
    for name in names:
        with tempfile.TemporaryDirectory() as store:
            command = [str(args.hunter or perjury), "hunt", str(FOLDER / "raft.toml"), f"--store={store}"]
            command += [f"--for={args.limit}", f"--seed={args.seed}", f"--set=perjury={perjury}"]
            command += [f"--set=mutant={name}", f"--set=settings={settings.get(f'raft/{name}', '')}"]
            found = hunt(command)
        score += found is not None
        print(f"{name or 'correct'}: {f'{found[0]:.0f} s, {found[1]}' if found else 'nothing found'}", flush=True)
    print(f"found {score} of {len(names)}")
    return int(args.half == "correct" and score > 0)


if __name__ == "__main__":
    raise SystemExit(main())
