"""Serves the transactions of an embedded database over HTTP. Usage: host.py HOST PORT DIRECTORY"""

import json
import sqlite3
import sys
import time
from contextlib import closing
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any


class Database:
    """One client's connection. Replace SQLite with your database, and never retry a commit."""

    def __init__(self, directory: str) -> None:
        self.connection = sqlite3.connect(f"{directory}/db", isolation_level=None, timeout=0.5)
        self.connection.execute("PRAGMA journal_mode = WAL")
        self.connection.execute("PRAGMA synchronous = FULL")
        self.connection.execute("CREATE TABLE IF NOT EXISTS kv (k TEXT PRIMARY KEY, v TEXT)")

    def begin(self) -> None:
        self.connection.execute("BEGIN")

    def get(self, key: str) -> str | None:
        rows = self.connection.execute("SELECT v FROM kv WHERE k = ?", [key]).fetchall()
        return str(rows[0][0]) if rows else None

    def put(self, key: str, value: str) -> None:
        self.connection.execute("INSERT OR REPLACE INTO kv VALUES (?, ?)", [key, value])

    def commit(self) -> None:
        self.connection.commit()

    def rollback(self) -> None:
        self.connection.rollback()

    def close(self) -> None:
        self.connection.close()

    @staticmethod
    def is_conflict(error: Exception) -> bool:
        """Whether an error before the commit is a normal result of concurrency. Others are logged."""
        return "database is locked" in str(error)


def transact(database: Database, steps: list[Any], abort: bool, pause_ms: int) -> tuple[int, Any]:
    """Returns the HTTP status, and the value of the only read or a list with that of each."""
    reads = []
    try:
        database.begin()
        for f, key, value in steps:
            if f == "r":
                reads.append(json.loads(database.get(key) or "null"))
            elif f == "w":
                database.put(key, json.dumps(value))
            elif f == "append":
                database.put(key, json.dumps([*json.loads(database.get(key) or "[]"), value]))
            else:
                database.put(key, json.dumps(json.loads(database.get(key) or "0") + value))
            time.sleep(pause_ms / 1000 / len(steps))
    except Exception as error:
        if not database.is_conflict(error):
            raise
        database.rollback()
        return 409, str(error)
    if abort:
        database.rollback()
        return 409, "rolled back"
    database.commit()
    return 200, reads[0] if len(reads) == 1 else reads


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def handle(self) -> None:
        # An exception closes both connections, which makes the transaction indeterminate.
        with closing(Database(sys.argv[3])) as self.database:
            super().handle()

    def do_POST(self) -> None:
        request = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        status, result = transact(self.database, **request)
        body = json.dumps(result).encode()
        self.send_response_only(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


ThreadingHTTPServer.request_queue_size = 128
ThreadingHTTPServer((sys.argv[1], int(sys.argv[2])), Handler).serve_forever()
