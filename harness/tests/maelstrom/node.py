"""Nodes for Maelstrom's workloads, right and wrong ones; the first argument says which."""

import json
import sys
from typing import Any

kind = sys.argv[1]
node_id = ""
nodes: list[str] = []
number = 0
values: dict[str, Any] = {}
asked: dict[int, tuple[str, int]] = {}


def send(dest: str, body: dict[str, Any]) -> None:
    """Sends a message."""
    print(json.dumps({"src": node_id, "dest": dest, "body": body}), flush=True)


def apply(step: list[Any]) -> list[Any]:
    """Carries out a step of a transaction."""
    f, key, value = step
    if f == "r":
        return [f, key, values.get(key)]
    values[key] = [*values.get(key, []), value] if f == "append" else value
    return step


def answer(body: dict[str, Any]) -> dict[str, Any] | None:
    """What to answer at once; none if others have to be asked first."""
    global number
    number += 1
    key = str(body.get("key"))
    if kind == "leader" and node_id != "n0":
        return None
    if kind == "followers-reject" and node_id != "n0":
        return {"type": "error", "code": 11, "text": "not a leader"}
    match "alone" if kind == "followers-reject" else kind, body["type"]:
        case "garbles", asked_for:
            return {"type": f"{asked_for}_ok"}
        case _, "txn":
            return {"type": "txn_ok", "txn": [apply(step) for step in body["txn"]]}
        case _, "send":
            log = values.setdefault(key, [])
            log.append([2 * len(log), body["msg"]])
            return {"type": "send_ok", "offset": log[-1][0]}
        case _, "poll":
            logs = {key: values.get(key, [])[(first + 1) // 2 :][:3] for key, first in body["offsets"].items()}
            return {"type": "poll_ok", "msgs": logs}
        case _, "commit_offsets":
            values.setdefault("committed", {}).update(body["offsets"])
            return {"type": "commit_offsets_ok"}
        case "forgets-commits", "list_committed_offsets":
            return {"type": "list_committed_offsets_ok", "offsets": {}}
        case _, "list_committed_offsets":
            return {"type": "list_committed_offsets_ok", "offsets": values.get("committed")}
        case "echo", "echo":
            return {"type": "echo_ok", "echo": body["echo"]}
        case "echo-forgets", "echo":
            return {"type": "echo_ok", "echo": "" if number == 50 else body["echo"]}
        case "ids", "generate":
            return {"type": "generate_ok", "id": f"{node_id}-{number}"}
        case "ids-by-number", "generate":
            return {"type": "generate_ok", "id": number}
        case "alone", "read" if key in values:
            return {"type": "read_ok", "value": values[key]}
        case "alone", "write":
            values[key] = body["value"]
            return {"type": "write_ok"}
        case "alone", "cas" if values.get(key) == body["from"]:
            values[key] = body["to"]
            return {"type": "cas_ok"}
        case "alone", "cas" if key in values:
            return {"type": "error", "code": 22, "text": "it differs"}
        case "alone", _:
            return {"type": "error", "code": 20, "text": "no such key"}
        case "talks", _:
            sys.stdout.buffer.write(b"now I answer \xff\n")
            sys.stdout.flush()
    return None


for line in sys.stdin:
    request = json.loads(line)
    source, body = request["src"], request["body"]
    if body["type"] == "init":
        node_id, nodes = body["node_id"], body["node_ids"]
        send(source, {"type": "init_ok", "in_reply_to": body["msg_id"]})
    elif body.get("in_reply_to") in asked:
        client, message = asked.pop(body["in_reply_to"])
        send(client, {**body, "in_reply_to": message})
    elif (reply := answer(body)) is not None:
        send(source, {**reply, "in_reply_to": body["msg_id"]})
    elif kind == "leader":
        print(json.dumps({**request, "dest": "n0"}), flush=True)
    elif kind in ("lin-kv", "seq-kv"):
        # A service has the values.
        asked[number] = (source, body["msg_id"])
        send(kind, {**body, "msg_id": number})
