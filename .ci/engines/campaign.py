"""Runs each engine with one seed after another, until it has survived enough power failures of every kind."""

import argparse
import json
import os
import random
import shutil
import subprocess
import sys
import tempfile
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
KINDS = [
    "disk-lose-unsynced",
    "disk-torn-write",
    "disk-lose-entries",
    "file-power-failure",
    "disk-write-during-fsync",
    "disk-stall-crash",
    "disk-lose-pages",
    "disk-torn-append",
]
# Each kind, and the checkpoints, must take effect once in this many power failures.
MAX_RARITY = 20
MAX_SEEDS = 40
ROUNDS = 4
COMMON = "--rate 40 --concurrency 5"
ENGINES = {
    "sqlite": "--system .ci/engines/sqlite.toml",
    "lmdb": "--system examples/lmdb/lmdb.toml",
    # Small buffers make it write data pages between checkpoints, and checksums show if one is torn.
    "postgres": "--system postgres --workload txn-append --keys 8 --set limits=small",
}
CHECKPOINTED = ["sqlite", "postgres"]
# From a restart to the next power failure.
UPTIME_MS = {"sqlite": 1500, "lmdb": 1500, "postgres": 2200}


def fault_of(kind: str, rng: random.Random) -> dict[str, object]:
    target, seed = {"nodes": ["n1"]}, rng.getrandbits(32)
    action: dict[str, object]
    match kind:
        case "disk-lose-unsynced" | "disk-torn-write":
            return {"kind": "kill", "target": target, "crash": kind.removeprefix("disk-")}
        case "checkpoint":
            action = {"defined": {"name": kind}}
        case "disk-lose-entries":
            action = {"lose-entries": {}}
        case "file-power-failure":
            action = {"failpoint": {"effect": kind, "seed": seed, "during": rng.choice(["service", "rejoin"])}}
        case "disk-lose-pages" | "disk-torn-append":
            action = {"power-failure": {"effect": kind, "seed": seed}}
        case _:
            action = {"power-failure": {"effect": kind}}
    return {"kind": "external", "target": target, "action": action}


def write_plan(path: Path, seed: int, engine: str) -> int:
    """Returns its length in milliseconds. A generated plan would have few checkpoints, and long downtimes."""
    rng, spans, now = random.Random(seed), [], 0
    for kind in rng.sample(KINDS * ROUNDS, len(KINDS) * ROUNDS):
        now += UPTIME_MS[engine]
        if engine in CHECKPOINTED and rng.random() < 0.7:
            # Some are over when the power fails, and some are not.
            spans.append((now - rng.randrange(10, 800), now, "checkpoint"))
        duration = {"file-power-failure": 500, "disk-write-during-fsync": 500}.get(kind, 100)
        spans.append((now, now + duration, kind))
        now += duration
    steps: list[tuple[int, dict[str, object]]] = []
    for number, (start, end, kind) in enumerate(spans, 1):
        steps += [(start, {"id": number, "inject": fault_of(kind, rng)}), (end, {"id": number, "heal": True})]
    steps.sort(key=lambda step: step[0])
    path.write_text(json.dumps({"steps": [{"at_ms": at, **step} for at, step in steps]}))
    return now + 1000


def write_times(run: Path) -> list[int]:
    events = map(json.loads, (run / "history.jsonl").read_text().splitlines())
    return [
        event["time"]
        for event in events
        if event.get("type") == "ok"
        and (event["f"] == "add" or event["f"] == "txn" and "append" in str(event["value"]))
    ]


def effective_faults(run: Path) -> Counter[str]:
    """A power failure counts only if a write was acknowledged since the previous one."""
    counts: Counter[str] = Counter()
    writes, previous = write_times(run), 0
    for fault in json.loads((run / "faults.json").read_text()):
        if not fault["bite"]["bit"]:
            continue
        kind = f"disk-{fault['fault']['crash']}" if fault["kind"] == "disk" else fault["kind"]
        if kind in KINDS:
            counts[kind] += any(previous < time < fault["injected_at"] for time in writes)
            previous = fault["healed_at"]
        else:
            # An interrupted checkpoint may not have begun.
            counts[kind] += "succeeded" in fault["bite"]["evidence"]
    return counts


def is_clean(run: Path) -> bool:
    """Whether all checks passed. On a slow machine, a run can still be unknown for lack of some fault."""
    verdict = json.loads((run / "verdict.json").read_text())
    return (
        any(finding["property"] == "integrity" for finding in verdict["findings"])
        and all(finding["verdict"] == "valid" for finding in verdict["findings"])
        and not verdict.get("excused")
        and set(verdict["coverage"].get("gap_kinds", [])) <= {"fault-not-injected", "fault-without-effect"}
    )


def run_seed(engine: str, options: argparse.Namespace, store: Path, seed: int) -> tuple[int, Path]:
    folder = store / f"{engine}.{seed}"
    folder.mkdir(parents=True, exist_ok=True)
    length = write_plan(folder / "plan.json", seed, engine)
    arguments = f"test {ENGINES[engine]} {COMMON} --time-limit {length}ms --seed {seed}".split()
    command = [options.perjury.resolve(), *arguments, "--plan", folder / "plan.json", "--store", folder]
    if engine == "sqlite":
        command += ["--set", f"library={options.libsqlite}"]
    with (folder / "output").open("w") as output:
        return subprocess.call(command, cwd=ROOT, stdin=subprocess.DEVNULL, stdout=output, stderr=output), folder


def survives(engine: str, options: argparse.Namespace, store: Path) -> bool:
    required = [*KINDS, "checkpoint"] if engine in CHECKPOINTED else KINDS
    counts: Counter[str] = Counter()
    for seed in range(options.seed, options.seed + MAX_SEEDS, options.jobs):
        with ThreadPoolExecutor() as pool:
            runs = list(pool.map(partial(run_seed, engine, options, store), range(seed, seed + options.jobs)))
        for status, folder in runs:
            if status not in (0, 2) or not is_clean(folder / "latest"):
                lines = (folder / "output").read_text().splitlines()
                print(f"FAIL  {folder.name}: exit {status}", *lines[-40:], sep="\n", flush=True)
                return False
            if status == 0:
                counts += effective_faults(folder / "latest")
            total = sum(counts[kind] for kind in KINDS)
            print(f"      {folder.name}: exit {status}, {total} power failures so far", flush=True)
        if total >= options.failures and all(counts[kind] * MAX_RARITY >= options.failures for kind in required):
            print(f"ok    {engine}: {total} power failures;", ", ".join(f"{counts[kind]} {kind}" for kind in required))
            return True
    print(f"FAIL  {engine}: too few faults took effect: {dict(counts)}")
    return False


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("perjury", type=Path)
    parser.add_argument("engines", nargs="*", default=list(ENGINES))
    parser.add_argument("--libsqlite", required=True)
    parser.add_argument("--failures", type=int, default=200)
    parser.add_argument("--jobs", type=int, default=2, help="the runs of each engine that go at once")
    parser.add_argument("--seed", type=int, default=1, help="the first seed")
    parser.add_argument("--store", type=Path, help="keeps the runs; by default they are kept only after a failure")
    options = parser.parse_args()
    for engine in set(options.engines) - set(ENGINES):
        parser.error(f"unknown engine '{engine}'; expected one of: {', '.join(ENGINES)}")
    # A version manager's wrapper would slow down every restart.
    os.environ["PATH"] = f"{Path(sys.executable).parent}:{os.environ['PATH']}"
    store = Path(options.store or tempfile.mkdtemp()).resolve()
    with ThreadPoolExecutor() as pool:
        results = list(pool.map(lambda engine: survives(engine, options, store), set(options.engines)))
    if not all(results):
        sys.exit(f"the runs are in {store}")
    if not options.store:
        shutil.rmtree(store)


main()
