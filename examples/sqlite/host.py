"""Serves sets from SQLite in WAL mode. Usage: host.py HOST PORT FILE SYNCHRONOUS CHECKPOINT_THREADS"""

import json
import random
import sqlite3
import sys
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer


def connect() -> sqlite3.Connection:
    connection = sqlite3.connect(sys.argv[3], isolation_level=None, check_same_thread=False)
    connection.execute(f"PRAGMA synchronous = {sys.argv[4]}")
    return connection


def checkpoint(connection: sqlite3.Connection) -> None:
    while True:
        time.sleep(random.uniform(0, 0.01))
        connection.execute("PRAGMA wal_checkpoint").fetchall()


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def do_GET(self) -> None:
        if self.path == "/":
            self.execute(reader, "SELECT sqlite_version()", [])
        elif self.path == "/integrity":
            self.execute(reader, "PRAGMA integrity_check", [])
        else:
            self.execute(reader, "SELECT value FROM sets WHERE key = ?", [self.path[1:]])

    def do_POST(self) -> None:
        self.execute(writer, "INSERT INTO sets VALUES (?, random(), CAST(? AS INTEGER))", self.path.split("/")[1:])

    def execute(self, connection: sqlite3.Connection, statement: str, arguments: list[str]) -> None:
        with locks[connection]:
            body = json.dumps([value for (value,) in connection.execute(statement, arguments)]).encode()
        self.wfile.write(b"HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%s" % (len(body), body))


reader, writer = connect(), connect()
print("SQLite", sqlite3.sqlite_version)
locks = {reader: threading.Lock(), writer: threading.Lock()}
for connection in [connect() for _ in range(int(sys.argv[5]))]:
    threading.Thread(target=checkpoint, args=[connection]).start()
ThreadingHTTPServer.request_queue_size = 128
ThreadingHTTPServer((sys.argv[1], int(sys.argv[2])), Handler).serve_forever()
