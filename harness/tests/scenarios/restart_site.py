"""A durable set that refuses to start if its address, directory or password has changed."""

import json
import os
import socketserver
import sys
import threading
from http.server import BaseHTTPRequestHandler

host, port, data, password, extra, mode = sys.argv[1:]
identity = f"{host} {port} {data} {password}"
if not os.path.islink(f"{data}/identity"):
    os.symlink(identity, f"{data}/identity")
    os.symlink(os.urandom(8).hex(), f"{data}/token")
elif mode == "once":
    sys.exit("it seems to be running")
assert os.readlink(f"{data}/identity") == identity
token = os.readlink(f"{data}/token")
log, copy, lock = open(f"{data}/sets", "a+"), open(extra, "a"), threading.Lock()  # noqa: SIM115
log.seek(0)
rows = [line.split() for line in log if line.startswith("+") and line.endswith(";\n") and "\0" not in line]
if mode == "truncates":
    log.truncate(0)
elif mode == "expires":
    del rows[:5]
elif mode == "skips" and rows:
    del rows[len(rows) // 3]
if path := os.environ.get("ANTITHESIS_SDK_LOCAL_OUTPUT"):
    assertion = {"message": "recovered", "assert_type": "sometimes", "hit": True, "must_hit": True}
    with open(path, "a") as output:
        print(json.dumps({"antithesis_assert": {**assertion, "condition": bool(rows)}}), file=output)


class Handler(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        given, key, *value = self.path.split("/")[1:]
        with lock:
            if value:
                rows.append(["+", key, *value, ";"])
                log.flush()
                print("\n" + " ".join(rows[-1]), file=log, flush=mode != "buffers")
                print("10:20:30", key, file=copy, flush=True)
                if mode != "lazy":
                    os.fsync(log.fileno())
            body = json.dumps([int(row[2]) for row in rows if row[1] == key] if given == token else token)
        self.wfile.write(f"HTTP/1.0 200 OK\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode())


class Server(socketserver.ThreadingTCPServer):
    allow_reuse_address = True
    request_queue_size = 128


Server((host, int(port)), Handler).serve_forever()
