"""SeaweedFS acknowledges PUTs whose index entry it cannot write. The objects are unreadable after a restart.

Needs `weed`. Run it as root under `unshare --mount --net --pid --kill-child`. With `--control`, the disk is not filled.
No other SeaweedFS may run on the machine, since their sockets in /tmp would have the same names.
"""

import os
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, contextmanager, suppress
from http.client import HTTPConnection, IncompleteRead
from pathlib import Path

SERVER = """weed server -dir=. -ip=127.0.0.1 -ip.bind=127.0.0.1 -master.telemetry=false -master.peers=none
    -volume.max=100 -volume.preStopSeconds=0 -s3 -s3.config=s3.json -s3.port.iceberg=0"""
IDENTITIES = '{"identities": [{"name": "anonymous", "actions": ["Admin", "Read", "Write"]}]}'


def succeeds(method: str, path: str) -> bool:
    with closing(HTTPConnection("127.0.0.1", 8333, timeout=90)) as connection, suppress(IncompleteRead):
        connection.request(method, path, "value" if method == "PUT" and path != "/bucket" else None)
        response = connection.getresponse()
        return response.status == 200 and (method == "PUT" or response.read() == b"value")
    return False


def wait_for(method: str, path: str) -> None:
    for _ in range(120):
        with suppress(ConnectionError):
            if succeeds(method, path):
                return
        time.sleep(0.5)
    raise TimeoutError(f"{method} {path} does not succeed")


def count_readable(paths: list[str]) -> int:
    with ThreadPoolExecutor(8) as pool:
        return sum(pool.map(lambda path: succeeds("GET", path), paths))


@contextmanager
def server(folder: str) -> Iterator[None]:
    with subprocess.Popen(SERVER.split(), cwd=folder, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as process:
        try:
            yield
        finally:
            process.kill()


if os.getpid() != 1:
    sys.exit(__doc__)
os.environ["WEED_MASTER_VOLUME_GROWTH_COPY_1"] = "1"  # One volume, so that every PUT reaches the same index.
with tempfile.TemporaryDirectory() as data, ExitStack() as cleanup:
    subprocess.check_call(["ip", "link", "set", "lo", "up"])
    subprocess.check_call(["mount", "-t", "tmpfs", "-o", "size=16m,huge=never", "tmpfs", data])
    cleanup.callback(subprocess.check_call, ["umount", data])
    Path(data, "s3.json").write_text(IDENTITIES)
    with server(data):
        wait_for("PUT", "/bucket")
        wait_for("PUT", "/bucket/first")
        # The next index entry must need a new block, while the other files have room in their last one.
        for key in range(4096):
            if any(index.stat().st_size == os.statvfs(data).f_bsize for index in Path(data).glob("bucket_*.idx")):
                break
            wait_for("PUT", f"/bucket/earlier-{key}")
        if "--control" not in sys.argv:
            with suppress(OSError):
                Path(data, "filler").write_bytes(bytes(16 << 20))
        acknowledged = [path for key in range(8) if succeeds("PUT", path := f"/bucket/{key}")]
        Path(data, "filler").unlink(missing_ok=True)
        before = count_readable(acknowledged)
    with server(data):
        wait_for("GET", "/bucket/first")
        after = count_readable(acknowledged)
print(f"{len(acknowledged)} PUTs were acknowledged; readable: {before} before the restart, {after} after it")
if after < before:
    sys.exit("BUG: acknowledged objects are unreadable")
