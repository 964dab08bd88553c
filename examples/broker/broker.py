"""A small message broker with queues, logs, watches, locks and IDs, and with bugs that --bug switches on.

All nodes append their commands to one journal, a locked file that stands in for a consensus protocol. Each node applies the journal
to its state, and keeps a copy of it in its data directory to restart from. A gateway has no state, and forwards requests.
"""

import argparse
import fcntl
import http.client
import http.server
import itertools
import json
import os
import pathlib
import sys
import threading
import time
import urllib.parse
import zlib
from collections import defaultdict
from typing import Any

BUGS = {
    "none": "the correct broker",
    "acks-early": "an enqueue is acknowledged while it is only in the memory of a node, or of a gateway",
    "stale-offsets": "a send computes its offset before it has caught up with the journal",
    "coalesces": "a watch returns only the newest change",
    "skips-compacted": "a watch from a compacted revision starts later instead of failing",
    "expires": "a lock expires after half a second, even if its holder is only slow",
    "local-tokens": "each node counts fencing tokens on its own",
    "forgets-ids": "the ID counter starts over after a restart",
    "caches-tickets": "each node reserves ten tickets at a time",
    "panics": "a background task dies when the node restarts",
    "replays-twice": "a restart applies the last entry again, which only an assertion notices",
    "outlives-removal": "a node that was removed from the cluster goes on alone",
    "trusts-disk": "the copy of the journal is not verified, and errors in writing it are ignored",
    "renumbers": "release 2 counts offsets from 1, and release 1 from 0",
    "keeps-aborted": "the messages of an aborted transaction stay in their logs",
    "tears": "a transaction commits step by step, so a crash can leave a part of it",
    "applies-retries": "a send that a client retries is appended again",
}

Response = tuple[int, Any]


def assertion(kind: str, message: str, condition: bool) -> None:
    """Does what an Antithesis SDK would do."""
    if path := os.environ.get("ANTITHESIS_SDK_LOCAL_OUTPUT"):
        fields = {"assert_type": kind, "message": message, "condition": condition, "hit": True, "must_hit": True}
        with open(path, "a") as output:
            output.write(json.dumps({"antithesis_assert": fields}) + "\n")


class State:
    """What the journal's commands build."""

    def __init__(self, members: list[str], bug: str) -> None:
        self.bug = bug
        self.members = set(members)
        self.revision = 0
        self.compacted = 0
        self.queues: dict[str, list[str]] = defaultdict(list)
        self.logs: dict[str, list[str]] = defaultdict(list)
        self.events: dict[str, list[tuple[int, str]]] = defaultdict(list)
        self.locks: dict[str, tuple[str, float]] = {}

    def apply(self, revision: int, now: float, f: str, key: str, value: str) -> Response:
        self.revision = revision
        match f:
            case "enqueue":
                self.queues[key].append(value)
            case "dequeue":
                return 200, self.queues[key].pop(0) if self.queues[key] else None
            case "send":
                if value in self.logs[key] and self.bug != "applies-retries":
                    return 200, self.logs[key].index(value)
                self.logs[key].append(value)
                return 200, len(self.logs[key]) - 1
            case "log_txn":
                steps = json.loads(value)
                return 200, [self.apply(revision, now, step, log, str(argument))[1] for step, log, argument in steps]
            case "poll":
                return 200, list(enumerate(self.logs[key]))[int(value) :]
            case "write":
                self.events[key].append((revision, value))
            case "compact":
                self.compacted = revision
            case "acquire":
                if key in self.locks and not (self.bug == "expires" and now > self.locks[key][1] + 0.5):
                    return 409, "held"
                self.locks[key] = (value, now)
            case "release":
                if key not in self.locks or self.locks[key][0] != value:
                    return 409, "not held"
                del self.locks[key]
            case "leave":
                self.members.discard(key)
            case "join":
                self.members.add(key)
        return 200, revision


class Node:
    """A storage node."""

    def __init__(self, options: argparse.Namespace) -> None:
        self.name, self.bug = options.name, options.bug
        self.first_offset = int(self.bug == "renumbers" and options.release == 2)
        self.state = State(options.members.split(","), self.bug)
        self.lock = threading.Lock()
        self.counter = itertools.count(1)
        self.tickets: list[int] = []
        self.journal = (options.shared / "journal").open("ab+", buffering=0)
        self.copy = (options.data / "copy").open("ab+", buffering=0)
        self.position_file = os.open(options.data / "position", os.O_RDWR | os.O_CREAT)
        self.position = self.recover((options.data / "copy").read_bytes())

    def recover(self, copy: bytes) -> int:
        """Applies the local copy, and returns how much of the journal it covers."""
        whole = copy[: copy.rfind(b"\n") + 1]
        for line in whole.splitlines():
            checksum, _, entry = line.partition(b" ")
            is_intact = checksum == b"%08x" % zlib.crc32(entry)
            if is_intact and json.loads(entry)[0] == self.state.revision + 1 or is_intact and self.bug == "trusts-disk":
                self.state.apply(*json.loads(entry))
            elif self.bug != "trusts-disk":
                sys.exit(f"entry {self.state.revision + 1} of the copy is corrupt")
        self.copy.truncate(len(whole))
        if whole and self.bug == "panics":
            print("thread 'compactor' panicked at compactor.rs:12: called unwrap() on None", flush=True)
        applied = len(whole.splitlines()) + int(bool(whole) and self.bug == "replays-twice")
        assertion("always", "each entry is applied once", applied == len(whole.splitlines()))
        return int(os.pread(self.position_file, 20, 0) or 0) if self.bug == "trusts-disk" else len(whole)

    def catch_up(self) -> Response:
        """Applies the new entries of the journal, and returns the response to the last."""
        self.journal.seek(self.position)
        entries, response = self.journal.read(), (200, None)
        for line in entries.splitlines():
            response = self.state.apply(*json.loads(line[9:]))
        self.position += len(entries)
        try:
            while entries:
                entries = entries[self.copy.write(entries) :]
        except OSError as error:
            if self.bug != "trusts-disk":
                print(f"cannot write the copy: {error}", flush=True)
                os._exit(1)
        if self.bug == "trusts-disk":
            os.pwrite(self.position_file, b"%20d" % self.position, 0)
        return response

    def append(self, f: str, key: str, value: str) -> Response:
        entry = json.dumps([self.state.revision + 1, round(time.time(), 3), f, key, value]).encode()
        self.journal.write(b"%08x %s\n" % (zlib.crc32(entry), entry))
        return self.catch_up()

    def handle(self, f: str, key: str, value: str) -> Response:
        if f == "watch":
            time.sleep(0.1)
        with self.lock:
            if self.bug == "outlives-removal" and self.name not in self.state.members and f == "generate":
                return self.state.apply(self.state.revision + 1, 0, f, key, value)
            stale_offset = len(self.state.logs[key])
            fcntl.flock(self.journal, fcntl.LOCK_EX)
            try:
                self.catch_up()
                status, result = self.execute(f, key, value)
            finally:
                fcntl.flock(self.journal, fcntl.LOCK_UN)
        if f == "send" and status == 200:
            return status, stale_offset if self.bug == "stale-offsets" else result + self.first_offset
        return status, result

    def execute(self, f: str, key: str, value: str) -> Response:
        state = self.state
        match f:
            case "members":
                return 200, sorted(state.members)
            case _ if self.name not in state.members:
                return 421, "not a member"
            case "poll":
                return 200, [
                    record for record in enumerate(state.logs[key], self.first_offset) if record[0] >= int(value)
                ]
            case "log_txn" if zlib.crc32(value.encode()) % 10 == 0:  # Stands in for a conflict.
                if self.bug == "keeps-aborted":
                    self.append(f, key, value)
                return 421, "aborted"
            case "log_txn" if self.bug == "tears":
                results, has_sent = [], False
                for step in json.loads(value):
                    if step[0] == "send":
                        time.sleep(0.02 if has_sent else 0)
                        has_sent = True
                    results += self.append(f, key, json.dumps([step]))[1]
                return 200, results
            case "watch" if int(value) < state.compacted and self.bug != "skips-compacted":
                return 410, "compacted"
            case "watch":
                events = [event for event in state.events[key] if event[0] >= max(int(value), state.compacted)]
                return 200, events[-1:] if self.bug == "coalesces" else events
            case "generate" if self.bug == "forgets-ids":
                return 200, f"{self.name}-{next(self.counter)}"
            case "ticket" if self.bug == "caches-tickets":
                self.tickets = self.tickets or [self.append(f, key, value)[1] for _ in range(10)]
                return 200, self.tickets.pop(0)
        status, result = self.append(f, key, value)
        return status, next(self.counter) if f == "acquire" and self.bug == "local-tokens" else result


class Gateway:
    """Forwards requests to the first storage node that is up."""

    def __init__(self, storage: list[str]) -> None:
        self.storage = storage

    def handle(self, f: str, key: str, value: str) -> Response:
        for address in self.storage:
            connection = http.client.HTTPConnection(address, timeout=5)
            try:
                connection.request("POST", f"/{f}/{key}/{value}")
                response = connection.getresponse()
                return response.status, json.load(response)
            except ConnectionRefusedError:
                continue
            except (OSError, http.client.HTTPException) as error:
                return 502, str(error)
            finally:
                connection.close()
        return 421, "no storage node is up"


class Handler(http.server.BaseHTTPRequestHandler):
    """Handles `POST /OPERATION/KEY/VALUE`. A transaction has its steps in the body."""

    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    node: Node | Gateway
    acks_early: bool

    def do_POST(self) -> None:
        f, key, value, *_ = urllib.parse.unquote(self.path + "//").split("/")[1:]
        if f == "log_txn":
            value = self.rfile.read(int(self.headers["Content-Length"])).decode()
        if f == "enqueue" and self.acks_early:
            threading.Timer(0.3, self.node.handle, (f, key, value)).start()
            status, result = 200, None
        else:
            status, result = self.node.handle(f, key, value)
        body = json.dumps(result).encode()
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, format: str, *args: object) -> None:
        """Disables the access log."""


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--listen", required=True, help="HOST:PORT")
    parser.add_argument("--storage", help="run a gateway to these addresses, comma-separated")
    parser.add_argument("--name")
    parser.add_argument("--members", help="the names of the first members, comma-separated")
    parser.add_argument("--data", type=pathlib.Path)
    parser.add_argument("--shared", type=pathlib.Path, help="the directory of the journal")
    parser.add_argument("--release", type=int, default=2)
    parser.add_argument("--bug", choices=BUGS, default="none")
    options = parser.parse_args()
    Handler.node = Gateway(options.storage.split(",")) if options.storage else Node(options)
    Handler.acks_early = options.bug == "acks-early"
    host, _, port = options.listen.partition(":")
    http.server.ThreadingHTTPServer.request_queue_size = 128  # The default of 5 drops concurrent connections.
    print(f"starting on {options.listen}")  # On some platforms, `fail_on_log` needs a line.
    http.server.ThreadingHTTPServer((host, int(port)), Handler).serve_forever()


if __name__ == "__main__":
    main()
