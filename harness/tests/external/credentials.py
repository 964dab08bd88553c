"""Sets that lose writes. It logs all that it gets, quotes it in errors, and renews its cookies in every response. Usage: credentials.py PORT"""

import http.server
import itertools
import json
import sys
import uuid

sets, count, earlier = {}, itertools.count(1), {}


def token():
    return f"issued{uuid.uuid4().hex}"


class Handler(http.server.BaseHTTPRequestHandler):
    def respond(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0))).decode()
        action, *rest = self.path.split("?")[0].split("/")[1:]
        seen = [self.path, body, *(f"{name}: {value}" for name, value in self.headers.items())]
        sys.stdout.buffer.write(f"{seen}\n".encode() + b"\xff\n")
        sys.stdout.flush()
        status, reply = 200, {"t": token()} if action in ["first", "fourth", "new", "step", "renewal"] else {}
        if action == "members":
            reply = list(sets.get(rest[0], []))
        elif action == "add":
            number, quotes = next(count), [*seen, *earlier.values()]
            if number % 4 == 0:
                status, reply = 500, {"error": quotes[number // 4 % len(quotes)]}
            elif number % 5:
                sets.setdefault(rest[0], []).append(int(rest[1]))
        else:
            earlier[action] = f"{self.path} {body}"
        text = json.dumps(reply).encode()
        self.send_response(status)
        self.send_header("Set-Cookie", f"a={token()}; Path=/")
        self.send_header("Set-Cookie", f"b=zq{uuid.uuid4().hex[:4]}; Path=/")
        self.send_header("Content-Length", len(text))
        self.end_headers()
        self.wfile.write(text)

    do_GET = do_POST = respond

    def log_message(self, *_):
        pass


http.server.HTTPServer.request_queue_size = 128
http.server.HTTPServer(("127.0.0.1", int(sys.argv[1])), Handler).serve_forever()
