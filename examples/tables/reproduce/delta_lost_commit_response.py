"""Loses the response to one Delta commit on S3, and checks that the outcome is unchanged. Exits with 1 if it is not.

Usage: delta_lost_commit_response.py PORT

PORT is the loopback port of a disposable S3 store that accepts "test" as access key and secret, and has a bucket "test".
"""

import os
import sys
from collections.abc import Callable
from dataclasses import dataclass
from http import HTTPStatus
from http.client import HTTPConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from threading import Thread
from typing import Literal, NamedTuple
from uuid import uuid4

import pyarrow as pa
from deltalake import DeltaTable, write_deltalake
from deltalake.exceptions import CommitFailedError

Fault = Literal["none", "closed connection", "status 500"]
FAULTS: list[Fault] = ["closed connection", "status 500"]


class Outcome(NamedTuple):
    result: str
    rows: list[int]
    inserts: list[int]  # in the change data feed


@dataclass
class Case:
    name: str
    write: Callable[[DeltaTable], object]
    expected: Outcome
    other_writer: Callable[[DeltaTable], object] = lambda _: None


def append(table: DeltaTable) -> None:
    write_deltalake(table, pa.table({"n": [2]}), mode="append")


CASES = [
    Case("append", append, Outcome("success", [1, 2], [1, 2])),
    Case("append, then compaction", append, Outcome("success", [1, 2], [1, 2]), lambda table: table.optimize.compact()),
    Case("append, then delete", append, Outcome("success", [1], [1, 2]), lambda table: table.delete("n = 2")),
    Case("update", lambda table: table.update({"n": "n + 10"}), Outcome("success", [11], [1])),
]


class Proxy(ThreadingHTTPServer):
    """Forwards every request. Once version 1 is stored, calls `after_commit` and applies `fault` to the response."""

    def __init__(self, store_port: int) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.store_port = store_port
        self.fault: Fault = "none"
        self.after_commit: Callable[[], object] = lambda: None


class Handler(BaseHTTPRequestHandler):
    server: Proxy

    def forward(self) -> None:
        request = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        store = HTTPConnection("127.0.0.1", self.server.store_port)
        store.request(self.command, self.path, request, dict(self.headers))
        response = store.getresponse()
        status, headers, body = response.status, response.getheaders(), response.read()
        store.close()
        if self.command == "PUT" and self.path.endswith(f"/{1:020}.json") and status == HTTPStatus.OK:
            self.server.after_commit()
            if self.server.fault == "closed connection":
                return
            if self.server.fault == "status 500":
                status, headers, body = HTTPStatus.INTERNAL_SERVER_ERROR, [], b""
        self.send_response_only(status)
        for name, value in headers:
            if name.lower() != "transfer-encoding":
                self.send_header(name, value)
        self.end_headers()
        self.wfile.write(body)

    do_GET = do_HEAD = do_PUT = forward


def run(proxy: Proxy, case: Case, fault: Fault) -> Outcome:
    uri = f"s3://test/{uuid4()}"
    write_deltalake(uri, pa.table({"n": [1]}), configuration={"delta.enableChangeDataFeed": "true"})
    proxy.fault = fault
    proxy.after_commit = lambda: case.other_writer(DeltaTable(uri))
    result = "success"
    try:
        case.write(DeltaTable(uri))
    except CommitFailedError as error:
        result = repr(error)
    table = DeltaTable(uri)
    # Read through pyarrow, which releases the GIL: the proxy runs in this process.
    rows = pa.RecordBatchReader.from_stream(table.scan()).read_all()["n"].to_pylist()
    changes = pa.RecordBatchReader.from_stream(table.load_cdf()).read_all().to_pylist()
    return Outcome(result, sorted(rows), sorted(row["n"] for row in changes if row["_change_type"] == "insert"))


def main(store_port: int) -> int:
    proxy = Proxy(store_port)
    Thread(target=proxy.serve_forever, daemon=True).start()
    os.environ.update(
        AWS_ENDPOINT_URL=f"http://127.0.0.1:{proxy.server_port}",
        AWS_ALLOW_HTTP="true",
        AWS_REGION="us-east-1",
        AWS_ACCESS_KEY_ID="test",
        AWS_SECRET_ACCESS_KEY="test",
        AWS_EC2_METADATA_DISABLED="true",
    )
    wrong = False
    for case in CASES:
        control = run(proxy, case, "none")
        assert control == case.expected, f"the control failed: {case.name}: {control}"
        print(f"ok  {case.name} (control): {control}")
        for fault in FAULTS:
            outcome = run(proxy, case, fault)
            wrong |= outcome != control
            print(f"{'ok ' if outcome == control else 'BUG'} {case.name} ({fault}): {outcome}")
    return int(wrong)


if __name__ == "__main__":
    sys.exit(main(int(sys.argv[1])) if len(sys.argv) == 2 and sys.argv[1].isdecimal() else __doc__)
