"""Closes one connection of a Dramatiq worker, and checks that its message still runs. Exits with 1 if it does not.

Usage: dramatiq_stranded_messages.py

It starts its own redis-server on a Unix socket.
"""

import logging
import select
import socket
import subprocess
import sys
import time
from socketserver import BaseRequestHandler, ThreadingUnixStreamServer
from tempfile import TemporaryDirectory
from threading import Event, Thread
from uuid import uuid4

import dramatiq
from dramatiq.brokers.redis import RedisBroker

WAIT_SECONDS = 30
PAYLOAD = "the-message"


class Proxy(ThreadingUnixStreamServer):
    """Forwards everything, but closes the connection instead of forwarding the next data that contains `close_at`."""

    daemon_threads = True

    def __init__(self, folder: str) -> None:
        self.path, self.redis_path = f"{folder}/proxy", f"{folder}/redis"
        self.close_at: str | None = None
        super().__init__(self.path, Handler)


class Handler(BaseRequestHandler):
    server: Proxy

    def handle(self) -> None:
        with socket.socket(socket.AF_UNIX) as redis:
            redis.connect(self.server.redis_path)
            peers = {redis: self.request, self.request: redis}
            while data := (source := select.select(list(peers), [], [])[0][0]).recv(65536):
                if (marker := self.server.close_at) and marker.encode() in data:
                    self.server.close_at = None
                    return
                peers[source].sendall(data)


def run(proxy: Proxy, name: str, delay: int | None, close_at: str | None) -> bool:
    """Returns whether the message ran without a restart of its worker."""
    namespace, ran = str(uuid4()), Event()

    def start_worker(path: str) -> dramatiq.Worker:
        # Every fetch looks for the messages of dead workers.
        broker = RedisBroker(
            url=f"unix://{path}", namespace=namespace, heartbeat_timeout=5000, maintenance_chance=10**6
        )
        dramatiq.actor(lambda _: ran.set(), actor_name="job", broker=broker)
        worker = dramatiq.Worker(broker)
        worker.start()
        return worker

    producer = RedisBroker(url=f"unix://{proxy.redis_path}", namespace=namespace)
    worker = start_worker(proxy.path)
    proxy.close_at = None if delay else close_at
    producer.enqueue(dramatiq.Message("default", "job", (PAYLOAD,), {}, {}), delay=delay)
    time.sleep(3)  # until the worker has fetched the message
    if delay:
        proxy.close_at = close_at
    other_worker = start_worker(proxy.redis_path)
    ok = ran.wait(WAIT_SECONDS)
    assert proxy.close_at is None, "no connection was closed"
    worker.stop()
    if ok:
        print(f"ok  {name}: ran")
    else:
        print(f"BUG {name}: did not run in {WAIT_SECONDS} s; ran after its worker stopped: {ran.wait(WAIT_SECONDS)}")
    other_worker.stop()
    return ok


def main() -> int:
    logging.disable()
    with TemporaryDirectory() as folder, Proxy(folder) as proxy:
        Thread(target=proxy.serve_forever, daemon=True).start()
        command = ["redis-server", "--port", "0", "--unixsocket", proxy.redis_path, "--save", ""]
        with subprocess.Popen(command, cwd=folder, stdout=subprocess.DEVNULL) as server:
            try:
                time.sleep(1)
                assert run(proxy, "control", None, None) and run(proxy, "delayed control", 8000, None)
                results = [
                    run(proxy, "lost response to a fetch", None, PAYLOAD),
                    run(proxy, "delayed message, failed poll", 8000, "default.DQ"),
                ]
            finally:
                server.terminate()
    return int(not all(results))


if __name__ == "__main__":
    sys.exit(main())
