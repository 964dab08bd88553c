"""DoltLite: a reader returns the unsynced commit of a killed writer, which a power failure then undoes.

Needs strace, which kills each process if it tries to sync. The power failure is simulated by restoring the last synced file.
Exits with 1 if a row that was read is gone afterwards.
"""

import os
import subprocess
import sys
import tempfile
from pathlib import Path

CLIENT = """import doltlite, os, sqlite3, sys
db = sqlite3.connect(sys.argv[1], isolation_level=None)
db.execute("PRAGMA synchronous=FULL")
print(db.execute(sys.argv[2]).fetchall(), flush=True)
os._exit(0)
"""
SYNCS = "fsync,fdatasync,sync,syncfs,msync"
KILL_AT_SYNC = ["strace", "-f", "-o", os.devnull, "-e", f"inject={SYNCS}:error=EIO:signal=KILL"]


def main(folder: Path) -> int:
    client, file = folder / "client.py", folder / "test.db"
    client.write_text(CLIENT)

    def run(statement: str, may_sync: bool) -> str:
        command = [*([] if may_sync else KILL_AT_SYNC), sys.executable, str(client), str(file), statement]
        return subprocess.run(command, stdout=subprocess.PIPE, text=True, check=may_sync, timeout=60).stdout.strip()

    run("CREATE TABLE t (k INT PRIMARY KEY)", may_sync=True)
    synced = file.read_bytes()
    acknowledged = run("INSERT INTO t VALUES (1)", may_sync=False)
    seen = run("SELECT k FROM t", may_sync=False)
    file.write_bytes(synced)
    kept = run("SELECT k FROM t", may_sync=True)
    is_lost = bool(seen) and seen != kept
    print(f"the writer {'returned' if acknowledged else 'was killed'}")
    print(f"{'BUG' if is_lost else 'ok'}: a query returned {seen or 'nothing'} without a sync, and then {kept}")
    return int(is_lost)


with tempfile.TemporaryDirectory() as temporary:
    sys.exit(main(Path(temporary)))
