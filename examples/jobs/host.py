"""The HTTP server of the job libraries' hosts. It listens at the HOST and PORT on the command line.

POST /jobs submits a job, which records its value under its key. GET /done/KEY lists the recorded values.
"""

import importlib.metadata
import json
import sys
from collections.abc import Callable
from contextlib import suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer


def serve(package: str, submit: Callable[..., None], done: Callable[[str], list[int]]) -> None:
    class Handler(BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"
        disable_nagle_algorithm = True

        def handle(self) -> None:
            with suppress(ConnectionError):
                super().handle()

        def respond(self, work: Callable[[], object]) -> None:
            try:
                status, result = 200, work()
            except Exception as error:  # noqa: BLE001 (any error leaves the outcome indeterminate)
                status, result = 503, repr(error)
            body = json.dumps(result).encode()
            self.wfile.write(b"HTTP/1.1 %d -\r\nContent-Length: %d\r\n\r\n%s" % (status, len(body), body))

        def do_GET(self) -> None:
            if self.path == "/version":
                self.respond(lambda: importlib.metadata.version(package))
            else:
                self.respond(lambda: done(self.path.removeprefix("/done/")))

        def do_POST(self) -> None:
            self.respond(lambda: submit(**json.loads(self.rfile.read(int(self.headers["Content-Length"])))))

    ThreadingHTTPServer.request_queue_size = 128
    ThreadingHTTPServer((sys.argv[1], int(sys.argv[2])), Handler).serve_forever()
