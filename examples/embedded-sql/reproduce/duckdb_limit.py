"""Compares ORDER BY ... LIMIT 1 with the first row of the same query without a limit. Exits with 1 if they differ."""

import sys
from tempfile import TemporaryDirectory

import duckdb


def differs(maintenance: str) -> bool:
    with TemporaryDirectory() as folder, duckdb.connect(f"{folder}/test.db") as db:
        db.execute("CREATE TABLE t (k INTEGER PRIMARY KEY); INSERT INTO t VALUES (20), (29)")
        db.execute(f"{maintenance}; DELETE FROM t WHERE k = 20; INSERT INTO t VALUES (25)")
        first, rows = (db.execute(f"SELECT k FROM t ORDER BY k {limit}").fetchall() for limit in ("LIMIT 1", ""))
    print(f"DuckDB {duckdb.__version__}, after {maintenance}: the rows are {rows}, and LIMIT 1 returns {first}")
    return bool(first != rows[:1])


assert not differs("SELECT 1"), "the control failed"
sys.exit(differs("CHECKPOINT"))
