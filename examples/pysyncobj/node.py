"""A node of a list store that PySyncObj replicates.

    node.py LISTEN RAFT_LISTEN RAFT_ADDRESS OTHERS DATA

A request is one line, ["append", "k0", 7] or ["read", "k0"]. The response is the result, or {"error": ...}.
"""

import json
import socketserver
import sys
from typing import Any

from pysyncobj import SyncObj, SyncObjConf, SyncObjException, replicated

listen, raft_listen, raft_address, others, data = sys.argv[1:]


class Store(SyncObj):
    """The replicated state: one list for each key."""

    def __init__(self) -> None:
        self.lists: dict[str, list[Any]] = {}
        conf = SyncObjConf(bindAddress=raft_listen, journalFile=data + "/journal")
        super().__init__(raft_address, others.split(","), conf)

    @replicated
    def append(self, key: str, value: Any) -> None:
        """Appends a value to a list."""
        self.lists.setdefault(key, []).append(value)

    @replicated
    def read(self, key: str) -> list[Any]:
        """Returns a list. Reads go through the log too, so they observe every acknowledged append."""
        return list(self.lists.get(key, []))


class Client(socketserver.StreamRequestHandler):
    """A client's connection."""

    def handle(self) -> None:
        for line in self.rfile:
            f, *arguments = json.loads(line)
            try:
                answer = getattr(store, f)(*arguments, sync=True, timeout=5)
            except SyncObjException as error:
                answer = {"error": str(error)}
            self.wfile.write(json.dumps(answer).encode() + b"\n")


store = Store()
socketserver.ThreadingTCPServer.allow_reuse_address = True
host, port = listen.rsplit(":", 1)
socketserver.ThreadingTCPServer((host, int(port)), Client).serve_forever()
