"""A driver for store.py that supports --pipeline and --value-size. It deletes a key by writing null."""

import asyncio
import collections
import json
import sys
from typing import Any


class Connection:
    """An HTTP connection whose requests do not wait for earlier responses."""

    def __init__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self.writer = writer
        self.outstanding: collections.deque[asyncio.Future[dict[str, Any]]] = collections.deque()
        self.receiver = asyncio.create_task(self.receive(reader))

    async def send(self, request: dict[str, Any]) -> dict[str, Any]:
        """Sends a request and returns its outcome."""
        method, body = ("GET", "") if request["f"] == "read" else ("PUT", json.dumps(request.get("value")))
        self.writer.write(
            f"{method} /kv/{request['key']} HTTP/1.1\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode()
        )
        loop = asyncio.get_running_loop()
        self.outstanding.append(outcome := loop.create_future())
        timeout = loop.call_later(request["timeout_ms"] / 1000, self.writer.transport.abort)
        await outcome
        timeout.cancel()
        return outcome.result()

    async def receive(self, reader: asyncio.StreamReader) -> None:
        """Passes each response on as it arrives. When the connection ends, all outstanding requests are indeterminate."""
        try:
            while True:
                head = (await reader.readuntil(b"\r\n\r\n")).decode().split()
                body = await reader.readexactly(int(head[head.index("Content-Length:") + 1]))
                is_ok = head[1] in ("200", "404")
                outcome = {"ok": True, "value": json.loads(body or "null")} if is_ok else {"info": head[1]}
                self.outstanding.popleft().set_result(outcome)
        except (OSError, EOFError, ValueError):
            self.writer.close()
            for waiting in self.outstanding:
                waiting.set_result({"info": "no complete response"})


connections: dict[str, Connection] = {}
connecting: dict[str, asyncio.Lock] = collections.defaultdict(asyncio.Lock)


async def perform(address: str, request: dict[str, Any]) -> None:
    """Executes a request on the connection that it names, or else on its client's own."""
    owner = f"pipeline {request['connection']}" if "connection" in request else f"client {request['client']}"
    name = f"{owner} to {address}"
    try:
        async with connecting[name]:
            if name not in connections or connections[name].writer.is_closing():
                print("connecting", name, file=sys.stderr)
                host, port = address.rsplit(":", 1)
                connections[name] = Connection(*await asyncio.open_connection(host, port))
    except OSError as error:
        outcome = {"fail": str(error), "responded": False}  # Nothing was sent.
    else:
        outcome = await connections[name].send(request)
    print(json.dumps({"id": request["id"], **outcome}), flush=True)


async def main() -> None:
    """Starts a task for each request."""
    nodes = json.loads(sys.stdin.readline())["nodes"]
    print(json.dumps({"hello": 1, "ops": ["read", "write", "delete", "pipeline"]}), flush=True)
    tasks = set()
    while line := await asyncio.to_thread(sys.stdin.readline):
        request = json.loads(line)
        tasks.add(task := asyncio.create_task(perform(nodes[request["node"]]["http"], request)))
        task.add_done_callback(tasks.discard)


asyncio.run(main())
