"""Durable sets over HTTP: a write-ahead log with group commit. Usage: wal.py HOST PORT DIRECTORY BUG

BUG                  nemesis that exposes it
counts-after-fsync   disk-write-during-fsync
write-timeout        disk-stall-crash
expects-prefix       disk-lose-pages
expects-atomic-page  disk-torn-append
"""

import json
import os
import sys
import threading
import zlib
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

RECORD_SIZE = 4096
host, port, directory, bug = sys.argv[1:]


def with_checksum(body: bytes) -> bytes:
    return b"%08x%s" % (zlib.crc32(body), body)


class Log:
    def __init__(self) -> None:
        self.file = os.open(f"{directory}/wal", os.O_RDWR | os.O_CREAT | os.O_APPEND, 0o600)
        self.records = self.recover()
        self.written = self.synced = len(self.records)
        self.changed = threading.Condition()

    def recover(self) -> list[str]:
        blocks = list(iter(lambda: os.read(self.file, RECORD_SIZE), b""))
        intact = [block == with_checksum(block[8:]) for block in blocks]
        count = [*intact, False].index(False)
        if bug == "expects-prefix" and any(intact[count:]):
            sys.exit("the log is corrupt: an intact record follows a damaged one")
        if bug == "expects-atomic-page" and count < len(blocks) and any(blocks[count]):
            sys.exit("the log is corrupt: a record is incomplete")
        os.ftruncate(self.file, count * RECORD_SIZE)
        os.fsync(self.file)
        os.fsync(os.open(directory, os.O_RDONLY))
        return [block[8:].decode().strip() for block in blocks[:count]]

    def write_forever(self) -> None:
        while True:
            with self.changed:
                self.changed.wait_for(lambda: len(self.records) > self.written)
            block = with_checksum(self.records[self.written].encode().ljust(RECORD_SIZE - 8))
            if os.write(self.file, block) < RECORD_SIZE:
                raise OSError("short write")
            with self.changed:
                self.written += 1
                self.changed.notify_all()

    def sync_forever(self) -> None:
        while True:
            with self.changed:
                self.changed.wait_for(lambda: self.written > self.synced)
                covered = self.written
            os.fsync(self.file)
            with self.changed:
                self.synced = self.written if bug == "counts-after-fsync" else covered
                self.changed.notify_all()

    def append(self, record: str) -> None:
        with self.changed:
            self.records.append(record)
            position = len(self.records)
            self.changed.notify_all()
            if self.changed.wait_for(lambda: self.written >= position, 0.03 if bug == "write-timeout" else None):
                self.changed.wait_for(lambda: self.synced >= position)


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def do_GET(self) -> None:
        records = (record.rsplit("/", 1) for record in log.records[: log.synced])
        self.respond([int(value) for key, value in records if key == self.path])

    def do_POST(self) -> None:
        log.append(self.path)
        self.respond([])

    def respond(self, values: list[int]) -> None:
        body = json.dumps(values).encode()
        self.wfile.write(b"HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%s" % (len(body), body))


def exit_on_error(error: threading.ExceptHookArgs) -> None:
    print(error.exc_value, file=sys.stderr, flush=True)
    os._exit(1)


log = Log()
threading.excepthook = exit_on_error
for task in (log.write_forever, log.sync_forever):
    threading.Thread(target=task, daemon=True).start()
ThreadingHTTPServer.request_queue_size = 128
ThreadingHTTPServer((host, int(port)), Handler).serve_forever()
