"""A set in a log with one segment per start. It syncs only the current segment. Usage: losses.py PORT FOLDER MODE"""

import json
import os
import sys
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

port, folder, mode = int(sys.argv[1]), Path(sys.argv[2]), sys.argv[3]
segments, buffer = sorted(folder.iterdir()), []
entries = [entry for segment in segments for entry in segment.read_text().split()]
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
