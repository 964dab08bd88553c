"""A server with data of its own: the product 7. It prints each request.

`ownership.py` listens on a free port. `ownership.py late` does so once the file `started` exists, and then creates `listening`.
`ownership.py PORT` listens there as soon as it can.
"""

import http.server
import json
import os
import sys
import time
import urllib.parse

data = {"7": 3}


class Handler(http.server.BaseHTTPRequestHandler):
    def respond(self):
        print(self.command, self.path, flush=True)
        body = self.rfile.read(int(self.headers.get("Content-Length", 0))).decode()
        url = urllib.parse.urlsplit(self.path)
        key = dict(urllib.parse.parse_qsl(url.query)).get("id", url.path[1:])
        if key == "txn":
            result = [
                data.get(key) if f == "r" else data.update({key: value + data.get(key, 0)})
                for f, key, value in json.loads(body)
            ]
            result = [one for one, step in zip(result, json.loads(body)) if step[0] == "r"]
            print(body, flush=True)
        elif key == "new":
            result = {"id": "7" if body == "widget" else f"p{len(data)}", "etag": os.urandom(4).hex()}
            data.setdefault(result["id"], None)
        elif self.command == "PUT":
            result = data[key] = int(body)
        else:
            result = data.get(key)
        self.send_response(200)
        self.send_header("Content-Length", len(json.dumps(result)))
        self.end_headers()
        self.wfile.write(json.dumps(result).encode())

    do_GET = do_POST = do_PUT = respond

    def log_message(self, *_):
        pass


mode = "".join(sys.argv[1:])
server = http.server.HTTPServer(("127.0.0.1", int(mode) if mode.isdigit() else 0), Handler, bind_and_activate=False)
server.request_queue_size = 128
while True:
    try:
        server.server_bind()
        break
    except OSError:
        time.sleep(0.05)
print("port", server.server_port, flush=True)
while mode == "late" and not os.path.exists("started"):
    time.sleep(0.05)
server.server_activate()
open("listening", "w").close()
server.serve_forever()
