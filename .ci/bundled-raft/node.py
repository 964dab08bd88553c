"""Runs a node of the bundled Raft on fixed ports, so that a system file can start it and holds can reach it.

Usage: node.py PERJURY DATA INDEX HTTP_ADDRESS PEER_ADDRESS PEER_ADDRESSES_OF_ALL_NODES...

The variable MUTANT names a mutant, and SETTINGS has words such as `prevote=off`.
"""

import asyncio
import json
import os
import sys
import time
from contextlib import suppress


async def copy(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    with suppress(OSError):
        while data := await reader.read(65536):
            writer.write(data)
            await writer.drain()
    writer.close()


async def forward(address: str, port: int) -> None:
    async def connect(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        node_reader, node_writer = await asyncio.open_connection("127.0.0.1", port)
        await asyncio.gather(copy(reader, node_writer), copy(node_reader, writer))

    host, own_port = address.rsplit(":", 1)
    await asyncio.start_server(connect, host, int(own_port))


async def main() -> int:
    perjury, data, index, http, peer, *peers = sys.argv[1:]
    nodes = list(range(1, len(peers) + 1))
    settings = dict(word.split("=") for word in os.environ["SETTINGS"].split())
    config = {
        "system": "raft",
        "me": int(index),
        "cluster": {"nodes": nodes, "members": nodes, "settings": settings, "mutant": os.environ["MUTANT"] or None},
        "seed": 1,
        "incarnation": time.monotonic_ns(),
        "data": data,
        "peers": {node: peers[node - 1] for node in nodes if node != int(index)},
        "clock": {"offset_ms": 0, "rate_ppm": 0},
        "disk": {"slow_ms": 0, "full": False},
    }
    pipe = asyncio.subprocess.PIPE
    node = await asyncio.create_subprocess_exec(perjury, "node", stdin=pipe, stdout=pipe)
    assert node.stdin and node.stdout
    node.stdin.write(json.dumps(config).encode() + b"\n")
    ports = json.loads(await node.stdout.readline())["ready"]
    await forward(http, ports["http"])
    await forward(peer, ports["peers"])
    return await node.wait()


sys.exit(asyncio.run(main()))
