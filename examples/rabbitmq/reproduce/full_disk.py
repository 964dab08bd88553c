"""A quorum queue on a single node loses confirmed messages when its disk fills up.

Needs pika, and `rabbitmq-server` in PATH. Run it as root under `unshare --net --pid --mount-proc --kill-child`.
With `--control`, the disk is not filled.
"""

import os
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import Any

import pika  # type: ignore[import]

MESSAGES = 20
BODY = bytes(5000)


def connect() -> Any:
    for _ in range(240):
        with suppress(pika.exceptions.AMQPError):
            channel = pika.BlockingConnection(pika.ConnectionParameters("127.0.0.1")).channel()
            channel.queue_declare("q", durable=True, arguments={"x-queue-type": "quorum"})
            channel.confirm_delivery()
            return channel
        time.sleep(0.5)
    raise TimeoutError("the server does not start")


@contextmanager
def server(stop: signal.Signals = signal.SIGKILL) -> Iterator[Any]:
    with subprocess.Popen(["rabbitmq-server"], stdout=subprocess.DEVNULL, start_new_session=True) as process:
        try:
            yield connect()
        finally:
            os.killpg(process.pid, stop)


if os.getpid() != 1:
    sys.exit(__doc__)
with tempfile.TemporaryDirectory() as home, ExitStack() as cleanup:
    data = Path(home, "data")
    data.mkdir()
    subprocess.check_call(["ip", "link", "set", "lo", "up"])
    subprocess.check_call(["mount", "-t", "tmpfs", "-o", "size=128m,huge=never", "tmpfs", data])
    cleanup.callback(subprocess.check_call, ["umount", "--lazy", data])
    os.environ.update(
        HOME=home,
        ERL_CRASH_DUMP_SECONDS="0",
        RABBITMQ_NODENAME="rabbit@localhost",
        RABBITMQ_CONF_ENV_FILE=os.devnull,
        RABBITMQ_ENABLED_PLUGINS_FILE=f"{home}/plugins",
        RABBITMQ_MNESIA_BASE=str(data),
        RABBITMQ_LOG_BASE=home,
        RUNNING_UNDER_SYSTEMD="true",  # The start script then becomes the server, which signals reach directly.
    )
    # The restart creates the queue's first segment file. A failure to create one is not ignored.
    with server(signal.SIGTERM):
        pass
    with server() as confirming:
        for _ in range(MESSAGES):
            confirming.basic_publish("", "q", BODY, mandatory=True)
        if "--control" not in sys.argv:
            with suppress(OSError):
                (data / "filler").write_bytes(bytes(128 << 20))
        confirming.connection.channel().basic_publish("", "q", b"unconfirmed" + BODY)
        time.sleep(5)
    (data / "filler").unlink(missing_ok=True)
    with server() as reading:
        reading.basic_publish("", "q", b"last", mandatory=True)
        bodies = list(iter(lambda: reading.basic_get("q", auto_ack=True)[2], b"last"))
print(f"{bodies.count(BODY)} of {MESSAGES} confirmed messages remain")
if bodies.count(BODY) < MESSAGES:
    sys.exit("BUG: confirmed messages are lost")
