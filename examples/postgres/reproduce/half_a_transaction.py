"""PostgreSQL commits half of a transfer after a failed WAL write and a crash during the automatic recovery.

Needs PostgreSQL's programs in PATH, the user `postgres`, and a loop device. Run it as root under
`unshare --net --pid --mount-proc --kill-child`. With `--control`, a backend is killed instead of the failed write.
Further arguments go to the server. Prints the balances, whose sum must be 200.
"""

import fcntl
import os
import shutil
import signal
import struct
import subprocess
import sys
import tempfile
import time
from contextlib import ExitStack, suppress
from pathlib import Path

BLOCK = 4096
FIBMAP = 1
IS_CONTROL = "--control" in sys.argv
PSQL = ["psql", "-qAtX", "-h", "127.0.0.1", "-U", "postgres"]


def run(command: str, user: str | None = None) -> None:
    subprocess.run(command.split(), check=True, stdout=subprocess.DEVNULL, user=user)


def start() -> subprocess.Popen[bytes]:
    options = [argument for argument in sys.argv[1:] if argument != "--control"]
    server = subprocess.Popen(["postgres", "-D", "db", "-h", "127.0.0.1", "-k", "", *options], user="postgres")
    while subprocess.call(["pg_isready", "-q", "-h", "127.0.0.1", "-U", "postgres"]) != 0:
        assert server.poll() is None, "the server did not start"
        time.sleep(0.2)
    return server


def kill(server: subprocess.Popen[bytes]) -> None:
    """Kills and reaps the server and its children, which this script inherits as the namespace's first process."""
    server.send_signal(signal.SIGSTOP)
    children = [int(pid) for pid in Path(f"/proc/{server.pid}/task/{server.pid}/children").read_text().split()]
    for pid in [*children, server.pid]:
        os.kill(pid, signal.SIGKILL)
    server.wait()
    for pid in children:
        os.waitpid(pid, 0)


def query(session: subprocess.Popen[str], sql: str) -> str:
    assert session.stdin and session.stdout
    print(sql + ";", file=session.stdin, flush=True)
    return str(session.stdout.readline()).strip()


def break_block(path: Path, offset: int) -> None:
    """Makes writes to a block of zeros fail, as on a thinly provisioned volume that has run out of space."""
    with path.open("rb") as file:
        (block,) = struct.unpack("i", fcntl.ioctl(file, FIBMAP, struct.pack("i", offset // BLOCK)))
    run(f"fallocate --punch-hole --offset {block * BLOCK} --length {BLOCK} pool/image")
    with suppress(OSError):
        Path("pool/filler").write_bytes(bytes(2 << 20))


def transfer(session: subprocess.Popen[str]) -> None:
    # The rows of `other` lengthen the recovery's checkpoint, and those of `notes` move the credit to a later WAL block.
    query(
        session,
        """CREATE TABLE other (n int) WITH (fillfactor = 10);
        CREATE TABLE notes (n int);
        CREATE TABLE accounts AS SELECT id, 100 AS balance FROM generate_series(1, 2) id;
        CHECKPOINT;
        BEGIN;
        UPDATE accounts SET balance = balance - 10 WHERE id = 1 RETURNING id""",
    )
    subprocess.check_call([*PSQL, "-c", "INSERT INTO other SELECT generate_series(1, 150000)"])
    backend, segment, offset = query(
        session, "SELECT pg_backend_pid(), * FROM pg_walfile_name_offset(pg_current_wal_insert_lsn())"
    ).split("|")
    if not IS_CONTROL:
        break_block(Path("db/pg_wal", segment), int(offset) + 4 * BLOCK)
    status = Path("db/pg_xact/0000")
    before = status.read_bytes()
    # With `\;`, psql sends the statements together.
    query(
        session,
        r"""INSERT INTO notes SELECT generate_series(1, 1000)\;
        UPDATE accounts SET balance = balance + 10 WHERE id = 2\; COMMIT\; SELECT 1""",
    )
    if IS_CONTROL:
        os.kill(int(backend), signal.SIGKILL)
    # The checkpoint at the end of the recovery writes the transactions' status before the tables.
    deadline = time.monotonic() + 60
    while status.read_bytes() == before:
        assert time.monotonic() < deadline, "the server did not recover"
        time.sleep(0.001)


if os.getpid() != 1:
    sys.exit(__doc__)
with tempfile.TemporaryDirectory() as folder, ExitStack() as cleanup:
    os.chdir(folder)
    run("ip link set lo up")
    run("mkdir pool disk")
    run("mount -t tmpfs -o size=129m,huge=never tmpfs pool")
    cleanup.callback(run, "umount --lazy pool")
    run(f"mkfs.ext4 -q -b {BLOCK} -E lazy_itable_init=0 pool/image 128m")
    run("fallocate --length 128m pool/image")
    run("mount -o loop pool/image disk")
    cleanup.callback(run, "umount --lazy disk")
    for owned in (".", "disk"):
        shutil.chown(owned, "postgres")
    run(f"initdb -D db --waldir {folder}/disk/wal --wal-segsize 32 --auth trust --locale C", "postgres")
    first = start()
    with subprocess.Popen(PSQL, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as client:
        transfer(client)
        kill(first)
    # Like a reboot, this empties the page cache. Unlike a power failure, it loses no dirty page.
    Path("pool/filler").unlink(missing_ok=True)
    run("umount disk")
    run("mount -o loop pool/image disk")
    cleanup.callback(kill, start())
    balances = subprocess.check_output([*PSQL, "-c", "SELECT balance FROM accounts ORDER BY id"], text=True)
print("balances:", *balances.split())
if sum(map(int, balances.split())) != 200:
    sys.exit("BUG: only half of the transfer committed")
