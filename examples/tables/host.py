"""Serves one writer of a table in a shared folder or on S3. Usage: FORMAT_host.py HOST PORT FOLDER NAME=VALUE...

A transaction reads one version of the table, and commits its changed rows against that version.
"""

import fcntl
import json
import random
import sys
import threading
import time
import zlib
from abc import ABC, abstractmethod
from contextlib import suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

import pyarrow as pa

FOLDER = sys.argv[3] + "/table"
OPTIONS = dict(option.split("=") for option in sys.argv[4:])
# Cleanup has to spare the versions that running transactions use.
RETENTION_SECONDS = 20


def rows(values: dict[str, Any]) -> pa.Table:
    """`part` depends on the key and `tag` on the value, to give partitions and indexes something to select."""
    stored = {key: json.dumps(value) for key, value in values.items()}
    return pa.Table.from_pylist(
        [
            {"k": k, "v": v, "part": zlib.crc32(k.encode()) % 3, "tag": zlib.crc32(v.encode()) % 4}
            for k, v in stored.items()
        ]
    )


def key_in(keys: Any) -> str:
    return f"k IN ({', '.join(map(repr, sorted(keys)))})"


class Conflict(Exception):
    """The request had no effect."""


class Table(ABC):
    """The version of the table that was the latest when this object was created."""

    MAINTENANCE: tuple[str, ...]

    @staticmethod
    @abstractmethod
    def create(data: pa.Table) -> None: ...

    @staticmethod
    @abstractmethod
    def is_conflict(error: Exception) -> bool: ...

    @abstractmethod
    def select(self, condition: str | None) -> list[dict[str, Any]]: ...

    @abstractmethod
    def insert(self, data: pa.Table) -> None: ...

    @abstractmethod
    def update(self, data: pa.Table) -> None: ...

    @abstractmethod
    def delete(self, condition: str) -> None: ...

    def get(self, keys: set[str]) -> dict[str, Any]:
        found = self.select(key_in(keys))
        values = {row["k"]: json.loads(row["v"]) for row in found}
        if len(values) < len(found):
            print("ANOMALY: duplicate key")
        return values

    def txn(self, steps: list[Any], pause_ms: int = 0) -> Any:
        keys, written = {key for _, key, _ in steps}, {key for f, key, _ in steps if f != "r"}
        values, reads = self.get(keys), []
        if written - values.keys():
            # Neither format enforces unique keys, so empty rows are inserted first, under a lock.
            with open(OPTIONS.get("lock", FOLDER + ".lock"), "a") as lock:
                try:
                    fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
                except BlockingIOError:
                    raise Conflict from None
                latest = type(self)()
                if missing := written - latest.get(written).keys():
                    latest.insert(rows(dict.fromkeys(missing)))
            return type(self)().txn(steps, pause_ms)
        for f, key, value in steps:
            old = values.get(key)
            if f == "r":
                reads.append(old)
            else:
                values[key] = value if f == "w" else (old or 0) + value if f == "add" else [*(old or []), value]
        time.sleep(pause_ms / 1000)
        if written:
            self.update(rows({key: values[key] for key in written}))
        return reads[0] if len(reads) == 1 else reads

    def add(self, key: str, value: int | str) -> None:
        self.insert(rows({f"{key}/{value}"[:40]: value}))

    def members(self, key: str) -> list[int | str]:
        return [json.loads(row["v"]) for row in self.select(f"k > '{key}/' AND k < '{key}0'")]

    def integrity(self) -> list[str]:
        """Compares filtered reads, which use indexes and statistics, with a full scan."""
        everything = sorted(self.select(None), key=str)
        keys = {row["k"] for row in everything}
        if len(keys) < len(everything):
            return ["duplicate key"]
        expected = {f"tag = {tag}": [row for row in everything if row["tag"] == tag] for tag in range(4)}
        for condition, matching in {key_in(keys): everything, **expected}.items():
            if sorted(self.select(condition), key=str) != matching:
                return [f"filter on {condition.split()[0]} differs from a full scan"]
        return []


def serve(table: type[Table], version: str) -> None:
    """Serves each method of the table at the path of its name."""
    slots = threading.Semaphore(2)

    def call(method: str, arguments: dict[str, Any]) -> tuple[int, Any]:
        try:
            if method == "version":
                return 200, version
            if method == "create":
                table.create(rows({f"unused{i}": i for i in range(12)}))
                return 200, None
            return 200, getattr(table(), method)(**arguments)
        except Exception as error:  # noqa: BLE001 (the libraries raise many types)
            if isinstance(error, Conflict) or table.is_conflict(error):
                # Maintenance is right to give way to a concurrent writer.
                return 200 if method in table.MAINTENANCE else 409, "conflict"
            print(method, repr(error)[:600])
            return 500, repr(error)[:200]

    def maintain() -> None:
        while True:
            time.sleep(random.uniform(0, 1))
            call(random.choice(table.MAINTENANCE), {})
            # Later maintenance can repair damage before the final check sees it.
            if random.random() < 0.3 and (checked := call("integrity", {}))[0] == 200 and checked[1]:
                print("ANOMALY:", *checked[1])

    class Handler(BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"
        disable_nagle_algorithm = True

        def handle(self) -> None:
            with suppress(ConnectionError):
                super().handle()

        def do_POST(self) -> None:
            arguments = json.loads(self.rfile.read(int(self.headers.get("Content-Length", 0))) or "{}")
            status, result = 409, "busy"
            if not arguments:  # maintenance and checks need no slot
                status, result = call(self.path[1:], {})
            elif slots.acquire(timeout=0.5):
                try:
                    status, result = call(self.path[1:], arguments)
                finally:
                    slots.release()
            body = json.dumps(result).encode()
            self.wfile.write(b"HTTP/1.1 %d -\r\nContent-Length: %d\r\n\r\n%s" % (status, len(body), body))

    print("version", version)
    if OPTIONS["maintenance"] == "background":
        threading.Thread(target=maintain, daemon=True).start()
    ThreadingHTTPServer.request_queue_size = 128
    ThreadingHTTPServer((sys.argv[1], int(sys.argv[2])), Handler).serve_forever()
