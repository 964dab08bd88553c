"""Tarantool: after a clean restart, wal_mode = 'fsync' acknowledges commits without syncing them.

Needs tarantool and strace. Prints the flags of the log and the number of sync calls during 100 commits. The server opens no port.
Exits with 1 if the commits had neither O_SYNC nor a sync call.
"""

import re
import subprocess
import sys
import tempfile
from pathlib import Path

APP = """box.cfg{ wal_mode = 'fsync', feedback_enabled = false, log_level = 2 }
local kv = box.schema.space.create('kv', { if_not_exists = true })
kv:create_index('k', { if_not_exists = true })
if arg[1] == 'snapshot' then kv:replace{ 0 }; box.snapshot() end
io.stderr:write('BEGIN')
for key = 1, 100 do kv:replace{ key } end
io.stderr:write('ACKNOWLEDGED')
os.exit(0)
"""
SYNCS = ["fsync", "fdatasync", "sync", "syncfs", "sync_file_range"]


def is_synced(folder: Path, label: str, *arguments: str) -> bool:
    strace = ["strace", "-f", "-o", "trace", "-e", ",".join(["openat", "write", *SYNCS])]
    subprocess.run(
        [*strace, "tarantool", "app.lua", *arguments], cwd=folder, capture_output=True, check=True, timeout=60
    )
    trace, _ = (folder / "trace").read_text().split('"ACKNOWLEDGED"')
    flags = re.findall(r'\.xlog(?:\.inprogress)?", (O_RDWR[\w|]*)', trace)[-1]
    syncs = sum(trace.split('"BEGIN"')[1].count(f" {call}(") for call in SYNCS)
    synced = "SYNC" in flags or syncs > 0
    print(f"{'ok' if synced else 'BUG'}: {label}: {flags}, {syncs} sync calls")
    return synced


def main(folder: Path) -> int:
    (folder / "app.lua").write_text(APP)
    results = [
        is_synced(folder, "first start"),
        is_synced(folder, "clean restart"),
        is_synced(folder, "clean restart, write and snapshot", "snapshot"),
    ]
    return int(not all(results))


with tempfile.TemporaryDirectory() as temporary:
    sys.exit(main(Path(temporary)))
