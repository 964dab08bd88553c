"""DuckDB: after a kill in a checkpoint with a concurrent commit, the first use of an index is a fatal error.

A child process deletes a row, starts a checkpoint, commits an insert during it, and sends itself SIGKILL.
Storage settings are defaults. With --control, the insert commits just before the checkpoint instead.
Exits with 1 if a lookup fails after recovery, and with 2 if every kill missed the checkpoint.
"""

import multiprocessing
import signal
import sys
import tempfile
import threading
import time
from pathlib import Path

import duckdb

CONTROL = "--control" in sys.argv
TRIALS = 10


def connect(path: Path) -> duckdb.DuckDBPyConnection:
    return duckdb.connect(path, config={"autoinstall_known_extensions": False})


def die_in_checkpoint(path: Path) -> None:
    db = connect(path)
    db.execute("CREATE TABLE t (k INTEGER, v INTEGER); CREATE INDEX by_k ON t (k)")
    db.execute("INSERT INTO t VALUES (1, 10), (2, 20); CHECKPOINT")
    db.execute("DELETE FROM t WHERE k = 1")
    # Compressing these rows keeps the checkpoint busy. They are too few to start an automatic one.
    db.execute("CREATE TABLE filler AS SELECT repeat(md5(i::TEXT), 3) FROM range(100000) r(i)")
    writer = db.cursor().execute("BEGIN; INSERT INTO t VALUES (3, 30)")
    if CONTROL:
        writer.commit()
    wal = Path(f"{path}.wal")
    size, deadline = wal.stat().st_size, time.monotonic() + 10
    threading.Thread(target=db.execute, args=["CHECKPOINT"]).start()
    while wal.stat().st_size == size:  # a checkpoint first appends a marker to the WAL
        assert time.monotonic() < deadline, "the checkpoint did not start"
        time.sleep(0.001)
    if not CONTROL:
        writer.commit()
    signal.raise_signal(signal.SIGKILL)


def crash(path: Path) -> bool:
    """Returns whether the kill came before the end of the checkpoint."""
    child = multiprocessing.get_context("fork").Process(target=die_in_checkpoint, args=[path])
    child.start()
    child.join()
    assert child.exitcode == -signal.SIGKILL, "the child was not killed"
    return Path(f"{path}.wal" if CONTROL else f"{path}.wal.checkpoint").exists()


def lookups_work(path: Path) -> bool:
    try:
        with connect(path) as db:
            found = [db.execute(f"SELECT v FROM t WHERE k = {k}").fetchall() for k in (1, 2, 3)]
            return found == [[], [(20,)], [(30,)]]
    except duckdb.Error as error:
        print(str(error).splitlines()[0], flush=True)
        return False


interrupted = first = second = 0
for _ in range(TRIALS):
    with tempfile.TemporaryDirectory() as folder:
        database = Path(folder, "test.db")
        if crash(database):
            interrupted += 1
            first += not lookups_work(database)
            second += not lookups_work(database)
if not interrupted:
    print("inconclusive: every checkpoint ended before the kill")
    sys.exit(2)
print(f"{interrupted} of {TRIALS} kills interrupted the checkpoint")
print(f"{'BUG' if first or second else 'ok'}: {first} databases failed on the first open, {second} on the second")
sys.exit(int(first + second > 0))
