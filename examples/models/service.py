"""A service whose instances share one SQLite file. Usage: service.py HOST PORT FOLDER BUG

`POST /objects` stores its body and returns an ID. `POST /objects/ID/OPERATION` calls a method of `Object`.
BUG is `none`, `race` (no lock between reading an object and writing it) or `no-sync` (no fsync).
"""

import http.server
import json
import sqlite3
import sys
import threading
import time
import uuid
from contextlib import closing, nullcontext
from types import SimpleNamespace
from typing import Any

HOST, PORT, FOLDER, BUG = sys.argv[1:]
# Waiting here is faster than SQLite's polling.
TURN = nullcontext() if BUG == "race" else threading.Lock()


class Refusal(Exception):
    pass


def require(condition: bool, message: str) -> None:
    if not condition:
        raise Refusal(message)


class Object(SimpleNamespace):
    def add(self, name: str, n: int) -> None:
        vars(self)[name] += n

    def take(self, name: str, n: int) -> None:
        require(vars(self)[name] >= n, "not enough left")
        vars(self)[name] -= n

    def transfer(self, source: str, target: str, n: int) -> None:
        self.take(source, n)
        self.add(target, n)

    def book(self, n: int) -> str:
        self.take("seats", n)
        booking = str(uuid.uuid4())
        self.bookings[booking] = n
        return booking

    def cancel(self, booking: str) -> None:
        require(booking in self.bookings, "no such booking")
        self.add("seats", self.bookings.pop(booking))

    def register(self, name: str) -> None:
        require(name not in self.names, "the name is taken")
        self.names.append(name)

    def put(self, value: Any, version: int) -> None:
        require(version == self.version, "wrong version")
        vars(self).update(value=value, version=version + 1)

    def enqueue(self, value: Any) -> None:
        require(len(self.items) < self.capacity, "the queue is full")
        self.items.append(value)

    def dequeue(self) -> Any:
        return self.items.pop(0) if self.items else None

    def hset(self, **fields: Any) -> None:
        vars(self).update(fields)

    def hdel(self, field: str) -> None:
        vars(self).pop(field, None)


def connect() -> sqlite3.Connection:
    db = sqlite3.connect(f"{FOLDER}/objects.db", timeout=10, isolation_level=None)
    db.execute(f"PRAGMA synchronous = {'OFF' if BUG == 'no-sync' else 'EXTRA'}")
    return db


def handle(db: sqlite3.Connection, path: list[str], body: dict[str, Any]) -> tuple[int, Any]:
    if not path:
        new = str(uuid.uuid4())
        db.execute("INSERT INTO objects VALUES (?, ?)", (new, json.dumps(body)))
        return 201, {"id": new}
    if len(path) > 1 and BUG != "race":
        db.execute("BEGIN IMMEDIATE")
    rows = db.execute("SELECT state FROM objects WHERE id = ?", path[:1]).fetchall()
    if not rows:
        return 404, {"detail": "no such object"}
    found = Object(**json.loads(rows[0][0]))
    if len(path) == 1:
        return 200, vars(found)
    try:
        result = getattr(found, path[1])(**body)
    except Refusal as refusal:
        return 409, {"detail": str(refusal)}
    if BUG == "race":
        # A remote database would take a round trip. Without one, a busy machine seldom switches threads here.
        time.sleep(0.02)
    db.execute("UPDATE objects SET state = ? WHERE id = ?", (json.dumps(vars(found)), path[0]))
    db.commit()
    return 200, {"result": result}


class Handler(http.server.BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        body = json.loads(self.rfile.read(int(self.headers.get("Content-Length", 0))) or "{}")
        try:
            with TURN, closing(connect()) as db:
                status, response = handle(db, self.path.split("/")[2:], body)
        except sqlite3.OperationalError as error:
            status, response = 503, {"detail": str(error)}
        data = json.dumps(response).encode()
        self.send_response(status)
        self.send_header("Content-Length", str(len(data)))
        self.end_headers()
        self.wfile.write(data)

    do_GET = do_POST


with closing(connect()) as setup:
    setup.execute("CREATE TABLE IF NOT EXISTS objects (id TEXT PRIMARY KEY, state TEXT)")
http.server.ThreadingHTTPServer.request_queue_size = 128
http.server.ThreadingHTTPServer((HOST, int(PORT)), Handler).serve_forever()
