"""A Perjury driver: it reads operations from standard input and writes their outcomes, as JSON Lines.

Replace the body of `perform` with calls to your client library, and turn off the library's retries.
"""

import json
import socket
import sys
import threading
import traceback
from typing import Any

OPERATIONS = ["read", "write"]

nodes = json.loads(sys.stdin.readline())["nodes"]
output = threading.Lock()


def perform(request: dict[str, Any]) -> dict[str, Any]:
    """Returns "ok" if the operation took effect, "fail" only if it never will, and "info" otherwise."""
    host, port = nodes[request["node"]]["client"].rsplit(":", 1)
    try:
        connection = socket.create_connection((host, int(port)), request["timeout_ms"] / 1000)
    except OSError as error:
        return {"fail": str(error), "responded": False}  # Nothing was sent.
    with connection, connection.makefile("rw") as lines:
        if request["f"] == "read":
            print("GET", request["key"], file=lines, flush=True)
            value = lines.readline().strip()
            return {"ok": True, "value": None if value == "NIL" else int(value)}
        print("PUT", request["key"], request["value"], file=lines, flush=True)
        response = lines.readline().strip()
        if response == "OK":
            return {"ok": True}
        return {"info": response or "connection reset", "responded": bool(response)}


def respond(request: dict[str, Any]) -> None:
    try:
        outcome = perform(request)
    except OSError as error:
        outcome = {"info": str(error), "responded": False}
    except ValueError as error:
        outcome = {"info": str(error)}
    except Exception as error:  # noqa: BLE001 - a bug in `perform` would otherwise look like a timeout
        traceback.print_exc()
        outcome = {"info": f"the driver raised {error!r}"}
    with output:
        print(json.dumps({"id": request["id"], **outcome}), flush=True)


print(json.dumps({"hello": 1, "ops": OPERATIONS}), flush=True)
for line in sys.stdin:
    threading.Thread(target=respond, args=[json.loads(line)], daemon=True).start()
