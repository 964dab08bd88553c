"""DuckDB: a crash while a checkpoint overwrites a metadata block leaves a database that cannot be opened.

A child process commits a row and dies in its checkpoint. All settings are defaults. Needs Linux.
By default, a file size limit ends the child after the first page of the block. --sigkill instead kills it when that
page changes, which is a race and needs two cores. With --control, the child dies just before the write or, with
--sigkill, shortly after it. Exits with 1 if a database has lost its rows.
"""

import multiprocessing
import os
import resource
import signal
import sys
import tempfile
import time
from pathlib import Path

import duckdb

PAGE = 4096
FIRST_BLOCK = 3 * PAGE  # follows the file's three headers, and starts with its checksum
SIGKILL, CONTROL = "--sigkill" in sys.argv, "--control" in sys.argv
TRIALS = 50 if SIGKILL else 5


def create(path: Path) -> bytes:
    with duckdb.connect(path) as db:
        db.execute("CREATE TABLE t AS SELECT 7 AS n")
        if SIGKILL:
            # With a larger catalog, more of the block changes, which gives the signal time to arrive.
            db.execute(f"COMMENT ON TABLE t IS '{'x' * 110_000}'")
    return path.read_bytes()


def commit_and_checkpoint(path: Path) -> None:
    db = duckdb.connect(path)
    db.execute("INSERT INTO t VALUES (7)")
    if not SIGKILL:
        # Linux cuts a write short at this offset, and sends SIGXFSZ when DuckDB tries to write the rest.
        limit = FIRST_BLOCK if CONTROL else FIRST_BLOCK + PAGE
        signal.signal(signal.SIGXFSZ, signal.SIG_DFL)
        resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
        resource.setrlimit(resource.RLIMIT_FSIZE, (limit, limit))
    db.execute("CHECKPOINT")
    time.sleep(5)


def crash(path: Path, original: bytes) -> None:
    with path.open("w+b", buffering=0) as file:
        # Small writes keep the page cache in small folios. SIGKILL can stop a write only between two folios.
        for offset in range(0, len(original), PAGE):
            file.write(original[offset : offset + PAGE])
        child = multiprocessing.get_context("fork").Process(target=commit_and_checkpoint, args=[path])
        child.start()
        if SIGKILL:
            checksum, deadline = original[FIRST_BLOCK : FIRST_BLOCK + 8], time.monotonic() + 4
            while os.pread(file.fileno(), 8, FIRST_BLOCK) == checksum:
                assert time.monotonic() < deadline, "the checkpoint did not overwrite the block"
            if CONTROL:
                time.sleep(0.02)
            child.kill()
        child.join()
    assert child.exitcode == -(signal.SIGKILL if SIGKILL else signal.SIGXFSZ), "the child did not crash"


def has_both_rows(path: Path) -> bool:
    try:
        with duckdb.connect(path) as db:
            return db.execute("SELECT n FROM t").fetchall() == [(7,), (7,)]
    except duckdb.Error as error:
        print(error, flush=True)
        return False


with tempfile.TemporaryDirectory() as folder:
    template, lost = create(Path(folder, "template.db")), 0
    for trial in range(TRIALS):
        copy = Path(folder, f"{trial}.db")
        crash(copy, template)
        lost += not has_both_rows(copy)
print(f"{'BUG' if lost else 'ok'}: {lost} of {TRIALS} databases did not survive the crash")
sys.exit(int(lost > 0))
