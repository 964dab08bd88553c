"""A driver for node.py. It exchanges JSON Lines with Perjury over standard input and output.

A response is "ok" if the operation took effect, "fail" only if it definitely did not, and "info" otherwise.
"""

import json
import socket
import sys
import threading
from typing import Any

hello = json.loads(sys.stdin.readline())
print(json.dumps({"hello": 1, "ops": ["read", "append"]}), flush=True)
output = threading.Lock()


def carry_out(operation: dict[str, Any]) -> dict[str, Any]:
    """Sends an operation to its node and returns the outcome."""
    host, port = hello["nodes"][operation["node"]]["client"].rsplit(":", 1)
    try:
        node = socket.create_connection((host, int(port)), operation["timeout_ms"] / 1000)
    except OSError as error:
        return {"fail": str(error)}  # Nothing was sent.
    try:
        with node, node.makefile("rw") as lines:
            call = [operation[part] for part in ("f", "key", "value") if part in operation]
            print(json.dumps(call), file=lines, flush=True)
            answer = json.loads(lines.readline())
    except (OSError, ValueError) as error:
        return {"info": str(error)}  # Indeterminate: it may have taken effect, or may do so later.
    return {"info": answer["error"]} if isinstance(answer, dict) else {"ok": True, "value": answer}


def answer(operation: dict[str, Any]) -> None:
    """Executes an operation and writes its response. Each call runs in its own thread."""
    response = json.dumps({"id": operation["id"], **carry_out(operation)})
    with output:  # A long line takes several writes.
        print(response, flush=True)


for line in sys.stdin:
    threading.Thread(target=answer, args=[json.loads(line)], daemon=True).start()
