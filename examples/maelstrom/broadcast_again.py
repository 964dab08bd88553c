"""A `broadcast` node that retransmits each message until it is acknowledged, and stores its messages on disk."""

import json
import os
import pathlib
import sys
import threading
import time
from typing import Any

node_id = ""
neighbours: list[str] = []
messages: set[int] = set()
unanswered: dict[str, set[int]] = {}
lock = threading.Lock()
disk = pathlib.Path(os.environ["PERJURY_DATA"]) / "messages"


def send(dest: str, body: dict[str, Any]) -> None:
    """Writes a message to standard output as one line."""
    print(json.dumps({"src": node_id, "dest": dest, "body": body}), flush=True)


def learn(new: set[int], source: str) -> None:
    """Stores new messages and queues them for every neighbour except the sender."""
    new -= messages
    if new:
        with disk.open("a") as log:
            log.writelines(f"{message}\n" for message in new)
        messages.update(new)
        for neighbour in neighbours:
            if neighbour != source:
                unanswered.setdefault(neighbour, set()).update(new)


def tell() -> None:
    """Retransmits unacknowledged messages ten times a second."""
    while True:
        time.sleep(0.1)
        with lock:
            for neighbour, waiting in unanswered.items():
                if waiting:
                    send(neighbour, {"type": "gossip", "messages": sorted(waiting)})


threading.Thread(target=tell, daemon=True).start()
for line in sys.stdin:
    request = json.loads(line)
    source, body = request["src"], request["body"]
    reply: dict[str, Any] = {"type": body["type"] + "_ok", "in_reply_to": body.get("msg_id")}
    with lock:
        match body["type"]:
            case "init":
                node_id = body["node_id"]
                if disk.exists():
                    messages = {int(message) for message in disk.read_text().split()}
            case "topology":
                neighbours = body["topology"][node_id]
                # After a crash, neighbours may be missing messages that this node stored.
                unanswered = {neighbour: set(messages) for neighbour in neighbours}
            case "read":
                reply["messages"] = sorted(messages)
            case "broadcast":
                learn({body["message"]}, source)
            case "gossip":
                learn(set(body["messages"]), source)
                send(source, {"type": "gossip_ok", "messages": body["messages"]})
            case "gossip_ok":
                unanswered.get(source, set()).difference_update(body["messages"])
        if "msg_id" in body:
            send(source, reply)
