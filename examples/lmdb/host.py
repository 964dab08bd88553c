"""Serves sets from LMDB with its default durability. Usage: host.py HOST PORT DIRECTORY"""

import hashlib
import json
import os
import sys
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from itertools import takewhile

import lmdb


def payload(key: bytes) -> bytes:
    """Between 64 bytes and 8 KB, so that some values need overflow pages."""
    digest = hashlib.sha512(key).digest()
    return digest * (1 << digest[0] % 8)


def find_damage() -> list[str]:
    try:
        with database.begin() as transaction:
            rows = list(transaction.cursor())
            entries = transaction.stat(table)["entries"]
        # A compacting copy fails unless the used and the free pages add up.
        with open(os.devnull, "wb") as sink:
            database.copyfd(sink.fileno(), compact=True)
    except (lmdb.CorruptedError, lmdb.PageNotFoundError, lmdb.IncompatibleError) as error:
        return [str(error)]
    damage = [f"wrong value of {key!r}" for key, value in rows if value != payload(key)]
    if len(rows) != entries or rows != sorted(rows):
        damage.append(f"the scan did not return {entries} keys in order")
    return damage


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def do_GET(self) -> None:
        if self.path == "/":
            self.respond(".".join(map(str, lmdb.version())))
        elif self.path == "/integrity":
            self.respond(find_damage())
        else:
            prefix = f"{self.path}/".encode()
            with database.begin() as transaction:
                cursor = transaction.cursor()
                keys = cursor.iternext(values=False) if cursor.set_range(prefix) else []
                self.respond([int(key[len(prefix) :]) for key in takewhile(lambda key: key.startswith(prefix), keys)])

    def do_POST(self) -> None:
        with database.begin(write=True) as transaction:
            transaction.put(self.path.encode(), payload(self.path.encode()))
        self.respond([])

    def respond(self, value: object) -> None:
        body = json.dumps(value).encode()
        self.wfile.write(b"HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%s" % (len(body), body))


database = lmdb.open(sys.argv[3], map_size=1 << 30)
table = database.open_db()
ThreadingHTTPServer.request_queue_size = 128
ThreadingHTTPServer((sys.argv[1], int(sys.argv[2])), Handler).serve_forever()
