"""Nodes with one unusual habit each, correct or not; the first argument names it."""

import json
import random
import sys

habit = sys.argv[1]
peers = []
elements = []
total = count = 0


def send(request, dest, body):
    print(json.dumps({"src": request["dest"], "dest": dest, "body": body}), flush=True)


def descend(depth):
    if depth == 0:
        raise KeyError("the root cause")
    descend_further(depth - 1)


def descend_further(depth):
    descend(depth)


for line in sys.stdin:
    request = json.loads(line)
    body = request["body"]
    reply = {"type": body["type"] + "_ok", "in_reply_to": body.get("msg_id")}
    count += 1
    match body["type"]:
        case "init":
            peers = body["node_ids"]
            print("started as", body["node_id"], "with", sys.argv[2:], file=sys.stderr, flush=True)
        case "topology":
            print("neighbours", json.dumps(body["topology"]), file=sys.stderr, flush=True)
        case "generate":
            reply["id"] = (int(request["dest"][1:]) + 1) << 64 | count
        case "broadcast":
            # Also to itself, so that it lists its own elements twice.
            elements.append(body["message"])
            payload = json.dumps({"z": 1 << 64 | count, "a": random.random()})
            for peer in peers:
                gossip = {"type": "gossip", "message": body["message"], "payload": json.loads(payload), "text": payload}
                send(request, peer, gossip)
        case "gossip":
            assert f'"payload": {body["text"]}' in line, line
            elements.append(body["message"])
            continue
        case "add" if habit == "adds-half" and body["delta"] == 4:
            habit, total = "", total + 2
            continue
        case "add":
            total += body["delta"]
        case "read":
            reply["value"] = total
            reply["messages"] = [str(element) for element in elements] if habit == "strings" else elements
    if habit == "crashes" and count == 20:
        descend(6)
    if habit == "unmatched-" + body["type"]:
        reply["msg_id"] = reply.pop("in_reply_to")
    if habit == "wrong-type" and body["type"] == "read":
        reply["type"] = "read"
    send(request, request["src"], reply)
