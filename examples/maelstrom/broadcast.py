"""A node for Maelstrom's `broadcast` workload. It sends each message once, so a partition loses messages."""

import json
import sys
from typing import Any

node_id = ""
neighbours: list[str] = []
messages: set[int] = set()


def send(dest: str, body: dict[str, Any]) -> None:
    """Writes a message to standard output as one line."""
    print(json.dumps({"src": node_id, "dest": dest, "body": body}), flush=True)


for line in sys.stdin:
    request = json.loads(line)
    source, body = request["src"], request["body"]
    reply: dict[str, Any] = {"type": body["type"] + "_ok", "in_reply_to": body.get("msg_id")}
    match body["type"]:
        case "init":
            node_id = body["node_id"]
        case "topology":
            neighbours = body["topology"][node_id]
        case "read":
            reply["messages"] = sorted(messages)
        case "broadcast":
            if body["message"] not in messages:
                messages.add(body["message"])
                for neighbour in neighbours:
                    if neighbour != source:
                        send(neighbour, {"type": "broadcast", "message": body["message"]})
    if "msg_id" in body:
        send(source, reply)
