"""Serves RocksDB over HTTP, with the requests of examples/rust-engines.

rocksdict has no transactions, so a lock isolates them, and each is one synced write batch. An error ends the process
without a response, because the batch may be durable and the database may have become read-only.
"""

import argparse
import json
import os
import shutil
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from itertools import islice
from pathlib import Path
from typing import Any

from rocksdict import Checkpoint, DBCompactionStyle, Options, Rdict, WriteBatch, WriteOptions

parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("host")
parser.add_argument("port", type=int)
parser.add_argument("folder", type=Path)
parser.add_argument("--memtable-bytes", type=int, required=True)
parser.add_argument("--compaction", choices=["level", "universal"], required=True)
parser.add_argument("--blobs", choices=["false", "true"], required=True)
parser.add_argument("--recycled-logs", type=int, required=True)
args = parser.parse_args()

transactions, maintenance = threading.Lock(), threading.Lock()
SYNCED = WriteOptions()
SYNCED.sync = True


def open_database() -> Rdict:
    options = Options(raw_mode=True)
    options.set_write_buffer_size(args.memtable_bytes)
    options.set_target_file_size_base(args.memtable_bytes)
    options.set_max_bytes_for_level_base(4 * args.memtable_bytes)
    options.set_level_zero_file_num_compaction_trigger(2)
    options.set_max_manifest_file_size(512)
    options.set_manifest_preallocation_size(4096)
    options.set_compaction_style(getattr(DBCompactionStyle, args.compaction)())
    options.set_enable_blob_files(args.blobs == "true")
    options.set_enable_blob_gc(True)
    options.set_recycle_log_file_num(args.recycled_logs)
    return Rdict(str(args.folder / "db"), options, {"default": options})


def version() -> str:
    """The binding does not export it, but RocksDB writes it into this file."""
    options = max(args.folder.glob("db/OPTIONS-*[0-9]")).read_text()
    return options.split("rocksdb_version=")[1].split()[0]


class Cursor:
    """The entries from `start` up to, but not including, `end`."""

    def __init__(self, start: bytes, end: bytes, descending: bool = False) -> None:
        # In rocksdict 0.3.29, iterator bounds do not work, and a snapshot's iterator sees later writes.
        self.start, self.end, self.rows = start, end, db.iter()
        self.advance = self.rows.prev if descending else self.rows.next
        if descending:
            self.rows.seek_for_prev(end)
            if self.rows.valid() and self.rows.key() == end:
                self.rows.prev()
        else:
            self.rows.seek(start)

    def __iter__(self) -> Iterator[tuple[bytes, bytes]]:
        while self.rows.valid() and self.start <= self.rows.key() < self.end:
            entry = self.rows.key(), self.rows.value()
            self.advance()
            yield entry
        self.rows.status()  # raises the error that ended the scan, if any

    def fetch(self, limit: int | None = None, seek: str | None = None) -> list[tuple[str, Any]]:
        if seek:
            self.rows.seek(seek.encode())
        return [(key.decode(), json.loads(value)) for key, value in islice(self, limit)]


cursors: dict[str, Cursor] = {}


def scan(prefix: bytes) -> Cursor:
    return Cursor(prefix, prefix + b"\xff")


def table(f: str, cursor: str, keep: list[str], variant: int, **step: Any) -> tuple[int, Any]:
    for name in cursors.keys() - keep:
        del cursors[name]
    match f:
        case "write":
            commit(dict(step["changes"]))
        case "get":
            key = step["key"].encode()
            return 200, json.loads((db.get([key])[0] if variant % 2 else db.get(key)) or b"null")
        case "scan" | "open":
            end = step["last"] + "\0" if variant % 2 else step["end"]
            rows = Cursor(step["start"].encode(), end.encode(), step["descending"])
            if cursor:
                cursors[cursor] = rows
            return 200, rows.fetch(step["limit"])
        case "fetch" if cursor in cursors:
            return 200, cursors[cursor].fetch(step["limit"], step["seek"])
        case _:
            return 409, "unknown step or cursor"
    return 200, None


def transact(steps: list[list[Any]]) -> Any:
    results: list[Any] = []
    writes: dict[str, Any] = {}

    def read(key: str) -> Any:
        return writes[key] if key in writes else json.loads(db.get(key.encode(), b"null"))

    for step in steps:
        match step:
            case ["r", key, *_]:
                results.append(read(key))
            case ["scan", [start, end, limit, descending], *_]:
                own = {key: value for key, value in writes.items() if start <= key < end}
                rows = Cursor(start.encode(), end.encode(), descending).fetch(None if own else limit)
                if own:
                    rows = sorted((row for row in (dict(rows) | own).items() if row[1] is not None), reverse=descending)
                results.append(rows[:limit])
            case ["delete_range", [start, end, *_], *_] if len(steps) == 1:
                db.delete_range(start.encode(), end.encode(), SYNCED)
            case ["delete", key, *_]:
                writes[key] = None
            case ["scan", prefix]:
                results.append([json.loads(value) for _, value in scan(prefix.encode())])
            case ["cas", key, new, old]:
                results.append(read(key) == old)
                if results[-1]:
                    writes[key] = new
            case ["w", key, value]:
                writes[key] = value
            case ["append", key, value]:
                writes[key] = [*(read(key) or []), value]
            case ["add", key, value]:
                writes[key] = (read(key) or 0) + value
            case _:
                raise ValueError(f"unknown step {step[0]}")
    if writes:
        commit(writes)
    return results[0] if len(results) == 1 else results


def commit(writes: dict[str, Any]) -> None:
    batch = WriteBatch(raw_mode=True)
    for key, value in writes.items():
        if value is None:
            batch.delete(key.encode())
        else:
            batch.put(key.encode(), json.dumps(value).encode())
    db.write(batch, SYNCED)


def find_damage() -> list[str]:
    """A scan verifies the checksums of the blocks that it reads from disk."""
    entries = list(scan(b""))
    damage = [f"the scan and a read of {key!r} differ" for key, value in entries if db.get(key) != value]
    if entries != sorted(dict(entries).items()):
        damage.append("the scan is out of order")
    return damage


def checkpoint() -> None:
    for old in list(args.folder.glob("checkpoint*")):
        shutil.rmtree(old)
    Checkpoint(db).create_checkpoint(str(args.folder / "checkpoint"))


@contextmanager
def exit_on_error(action: str) -> Iterator[None]:
    try:
        yield
    except Exception as error:  # noqa: BLE001 - rocksdict raises plain exceptions
        print(f"error: {action} failed: {error}", flush=True)
        os._exit(1)


def route(path: str, request: Any) -> tuple[int, Any]:
    global db
    if path == "table" and request["f"] in ("maintain", "reopen"):
        path = request.get("task", "reopen")
    with transactions if path in ("txn", "table", "integrity") else maintenance, exit_on_error(path):
        match path:
            case "txn":
                return 200, transact(request["steps"])
            case "table":
                return table(**request)
            case "integrity":
                return 200, find_damage()
            case "version":
                return 200, version()
            case "flush":
                db.flush()
            case "compact":
                db.compact_range(None, None)
            case "checkpoint":
                checkpoint()
            case "reopen":
                with transactions, exit_on_error(path):
                    cursors.clear()
                    db.close()
                    db = open_database()
            case _:
                return 404, None
    return 200, None


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def do_POST(self) -> None:
        length = int(self.headers.get("Content-Length", 0))
        request = json.loads(self.rfile.read(length)) if length or self.path in ("/txn", "/table") else None
        status, result = route(self.path[1:], request)
        body = json.dumps(result).encode()
        self.wfile.write(b"HTTP/1.1 %d \r\nContent-Length: %d\r\n\r\n%s" % (status, len(body), body))

    do_GET = do_POST

    def handle(self) -> None:
        # The client may disconnect in the middle of its request.
        with suppress(ConnectionError, json.JSONDecodeError):
            super().handle()


db = open_database()
ThreadingHTTPServer.request_queue_size = 128
ThreadingHTTPServer((args.host, args.port), Handler).serve_forever()
