"""A set in a log with one segment per start. Usage: losses.py PORT FOLDER MODE"""

import json
import os
import sys
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

port, folder, mode = int(sys.argv[1]), Path(sys.argv[2]), sys.argv[3]
segments, entries, buffer = sorted(folder.iterdir()), [], []
for segment in segments:
    with segment.open() as file:
        entries += file.read().split()
        if mode != "trusts-cache":
            os.fsync(file)
log = os.open(folder / f"{len(segments):03}", os.O_WRONLY | os.O_CREAT)


class Handler(BaseHTTPRequestHandler):
    def do_POST(self):
        entries.append(self.path)
        buffer.append(self.path + "\n")
        if mode != "buffers" or len(buffer) == 5:
            written = buffer[: 2 if mode == "buffers" else 1]
            del buffer[: len(written)]
            os.write(log, "".join(written).encode())
            if mode != "never-syncs" and (segments or mode != "trusts-cache"):
                os.fsync(log)
        self.do_GET()

    def do_GET(self):
        body = json.dumps([entry.split("/")[2] for entry in entries if entry.startswith(self.path)]).encode()
        self.wfile.write(b"HTTP/1.0 200 OK\r\nContent-Length: %d\r\n\r\n%s" % (len(body), body))


HTTPServer(("127.0.0.1", port), Handler).serve_forever()
