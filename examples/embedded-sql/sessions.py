"""Runs the steps of the workload `table`, with a connection for each open transaction or cursor."""

from collections.abc import Callable
from contextlib import suppress
from typing import Any


class Sessions:
    """Only one thread may use it."""

    def __init__(self, connect: Callable[[], Any]) -> None:
        self.connect = connect
        self.idle: list[Any] = []
        self.connections: dict[str, Any] = {}
        self.cursors: dict[str, Any] = {}

    def run(self, f: str, sql: str, txn: str | None, cursor: str | None, limit: int, keep: list[str], **_: Any) -> Any:
        self.end_others(keep)
        name = txn or cursor or "single"
        if f == "begin" or (not txn and f != "fetch"):
            self.connections[name] = self.idle.pop() if self.idle else self.connect()
        db = self.connections[name]  # after a restart, this has to fail
        if cursor:
            if f == "open":
                self.cursors[cursor] = db.execute(sql)
            return self.cursors[cursor].fetchmany(limit)
        rows = db.execute(sql).fetchall()
        if not txn or f in ("commit", "rollback"):
            self.idle.append(self.connections.pop(name))
        return rows

    def end_others(self, keep: list[str]) -> None:
        for name in self.cursors.keys() - keep:
            cursor = self.cursors.pop(name)
            if cursor not in [*self.idle, *self.connections.values()]:  # DuckDB's cursor is its connection
                cursor.close()
        for name in self.connections.keys() - keep:
            db = self.connections.pop(name)
            with suppress(Exception):
                db.execute("ROLLBACK")
            db.close()
