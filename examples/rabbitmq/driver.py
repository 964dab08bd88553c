"""A driver for RabbitMQ: one quorum queue for each key, or on a single node the type in $SINGLE_QUEUE. Nothing is retried.

Usage: driver.py confirm=yes|confirm=no  runs the driver, with or without publisher confirms
       driver.py declare HOST:PORT,...   declares the workload's queues and checks that every node has them
"""

import asyncio
import json
import os
import sys
from typing import Any

import pika  # type: ignore[import]
from pika.adapters.asyncio_connection import AsyncioConnection  # type: ignore[import]

Json = dict[str, Any]

# Respond before Perjury's timeout: each dequeue that times out there excuses one lost message.
TIMEOUT_SHARE = 0.8
PERSISTENT = pika.BasicProperties(delivery_mode=2)
ERRORS = (asyncio.TimeoutError, OSError, pika.exceptions.AMQPError)


class Client:
    """A connection with one channel and one request in flight. After an error or a timeout it has to be closed."""

    def __init__(self, address: str, confirm: bool) -> None:
        host, port = address.rsplit(":", 1)
        credentials = pika.PlainCredentials("perjury", os.environ["RABBITMQ_PASSWORD"])
        self.confirm = confirm
        self.published = False
        self.events: asyncio.Queue[Any] = asyncio.Queue()
        self.channel: Any = None
        parameters = pika.ConnectionParameters(host, int(port), credentials=credentials)
        self.connection = AsyncioConnection(parameters, self.on_event, self.on_error, self.on_error)

    def on_event(self, *arguments: Any) -> None:
        self.events.put_nowait(arguments)

    def on_error(self, _source: Any, error: Exception) -> None:
        self.events.put_nowait(ConnectionError(repr(error)))

    async def next_event(self) -> Any:
        event = await self.events.get()
        if isinstance(event, Exception):
            raise event
        return event

    async def open(self) -> None:
        await self.next_event()
        self.channel = self.connection.channel(on_open_callback=self.on_event)
        self.channel.add_on_close_callback(self.on_error)
        self.channel.add_on_return_callback(lambda channel, *_: self.on_error(channel, LookupError("unroutable")))
        self.channel.add_callback(lambda _: self.on_event(), [pika.spec.Basic.GetEmpty], one_shot=False)
        await self.next_event()
        if self.confirm:
            self.channel.confirm_delivery(self.on_event, self.on_event)
            await self.next_event()

    async def declare(self, queue: str, nodes: int, passive: bool = False) -> None:
        arguments = {"x-queue-type": os.environ["SINGLE_QUEUE"] if nodes == 1 else "quorum"}
        self.channel.queue_declare(queue, passive, durable=True, arguments=arguments, callback=self.on_event)
        await self.next_event()

    async def enqueue(self, queue: str, value: int | str) -> Json:
        self.channel.basic_publish("", queue, str(value), PERSISTENT, mandatory=self.confirm)
        self.published = True
        if self.confirm:
            (frame,) = await self.next_event()
            if not isinstance(frame.method, pika.spec.Basic.Ack):
                return {"info": "nack"}
        return {"ok": True}

    async def dequeue(self, queue: str) -> Json:
        self.channel.basic_get(queue, self.on_event)
        if not (delivery := await self.next_event()):
            return {"ok": True, "value": None}
        _, method, _, body = delivery
        # If the ack is lost, the message is delivered again. The workload allows duplicates.
        self.channel.basic_ack(method.delivery_tag)
        return {"ok": True, "value": body.decode(errors="replace")}

    def close(self) -> None:
        if not (self.connection.is_closing or self.connection.is_closed):
            self.connection.close()


async def serve(confirm: bool) -> None:
    nodes = json.loads(sys.stdin.readline())["nodes"]
    idle: dict[tuple[int, str], Client] = {}
    declared: set[str] = set()

    async def execute(client: Client, operation: Json) -> Json:
        queue = operation["key"]
        if not client.channel:
            await client.open()
        if queue not in declared:
            await client.declare(queue, len(nodes))
            declared.add(queue)
        if operation["f"] == "enqueue":
            return await client.enqueue(queue, operation["value"])
        return await client.dequeue(queue)

    async def respond(operation: Json) -> None:
        owner = (operation["client"], operation["node"])
        client = idle.pop(owner, None) or Client(nodes[operation["node"]]["amqp"], confirm)
        client.published = False
        try:
            timeout = operation["timeout_ms"] / 1000 * TIMEOUT_SHARE
            response = await asyncio.wait_for(execute(client, operation), timeout)
            idle[owner] = client
        except ERRORS as error:
            # A dequeue that gets here has sent no ack, so RabbitMQ requeues its message when the connection closes.
            response = {"info" if client.published else "fail": str(error) or "timeout"}
            client.close()
        print(json.dumps({"id": operation["id"], **response}), flush=True)

    print(json.dumps({"hello": 1, "ops": ["enqueue", "dequeue"]}), flush=True)
    tasks = set()  # The event loop keeps only weak references.
    while line := await asyncio.to_thread(sys.stdin.readline):
        task = asyncio.create_task(respond(json.loads(line)))
        tasks.add(task)
        task.add_done_callback(tasks.discard)


async def declare(addresses: list[str]) -> None:
    """Connects to all nodes first, because a queue gets replicas only on those that have joined the cluster."""
    clients = [Client(address, confirm=False) for address in addresses]
    for client in clients:
        await client.open()
    for client in clients:
        for queue in ("k0", "probe"):
            await client.declare(queue, len(clients), passive=client is not clients[0])


match sys.argv[1:]:
    case ["confirm=yes" | "confirm=no" as setting]:
        asyncio.run(serve(setting == "confirm=yes"))
    case ["declare", addresses]:
        try:
            asyncio.run(asyncio.wait_for(declare(addresses.split(",")), 10))
        except ERRORS as problem:
            sys.exit(str(problem) or "timeout")
    case _:
        sys.exit(__doc__)
