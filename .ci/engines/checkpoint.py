"""Checkpoints a SQLite database for 200 ms, in each mode in turn. Usage: checkpoint.py FILE"""

import itertools
import sqlite3
import sys
import time

connection = sqlite3.connect(sys.argv[1], isolation_level=None)
connection.execute("PRAGMA synchronous = FULL")
modes = itertools.cycle(["PASSIVE", "FULL", "RESTART", "TRUNCATE"])
deadline = time.monotonic() + 0.2
while time.monotonic() < deadline:
    connection.execute(f"PRAGMA wal_checkpoint({next(modes)})").fetchall()
    time.sleep(0.02)
connection.close()
