"""SeaweedFS 4.09 acknowledges PUTs whose metadata it cannot write because the disk is full.

Needs `weed`. Run it as root under `unshare --mount --net --pid --kill-child`. Prints how many objects are missing.
No other SeaweedFS may run on the machine, since their sockets in /tmp would have the same names.
"""

import subprocess
import sys
import tempfile
import time
from contextlib import ExitStack, closing, suppress
from http.client import HTTPConnection
from pathlib import Path

SERVER = """weed server -dir=. -ip=127.0.0.1 -ip.bind=127.0.0.1 -master.telemetry=false -master.peers=none
    -master.volumeSizeLimitMB=16 -volume.max=100 -s3 -s3.config=s3.json -s3.port.iceberg=0"""
IDENTITIES = '{"identities": [{"name": "anonymous", "actions": ["Admin", "Read", "Write"]}]}'


def request(method: str, path: str, body: str = "") -> int:
    with closing(HTTPConnection("127.0.0.1", 8333, timeout=60)) as connection:
        connection.request(method, path, body)
        return connection.getresponse().status


def wait_until_ready() -> None:
    for _ in range(120):
        with suppress(ConnectionError):
            request("PUT", "/bucket")
            if request("PUT", "/bucket/first", "value") == 200:
                return
        time.sleep(0.5)
    raise TimeoutError("the server accepts no writes")


with tempfile.TemporaryDirectory() as data, ExitStack() as cleanup:
    Path(data, "s3.json").write_text(IDENTITIES)
    metadata = Path(data, "filerldb2")
    metadata.mkdir()
    subprocess.check_call(["ip", "link", "set", "lo", "up"])
    subprocess.check_call(["mount", "-t", "tmpfs", "-o", "size=1m", "tmpfs", metadata])
    cleanup.callback(subprocess.check_call, ["umount", metadata])
    server = cleanup.enter_context(subprocess.Popen(SERVER.split(), cwd=data, stderr=subprocess.DEVNULL))
    cleanup.callback(server.kill)
    wait_until_ready()
    with suppress(OSError):
        (metadata / "filler").write_bytes(bytes(1 << 20))
    acknowledged = [key for key in range(50) if request("PUT", f"/bucket/{key}", "value") == 200]
    (metadata / "filler").unlink()
    lost = sum(request("GET", f"/bucket/{key}") == 404 for key in acknowledged)
print(f"{len(acknowledged)} of 50 PUTs were acknowledged, and {lost} of these objects are missing")
if lost:
    sys.exit("BUG: acknowledged objects are missing")
