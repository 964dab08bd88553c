"""A small S3 store with conditional writes. Usage: objects.py HOST PORT DATA BUG"""

import hashlib
import hmac
import sys
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from urllib.parse import parse_qsl, quote, urlencode, urlsplit

DATA, BUG = Path(sys.argv[3]), sys.argv[4]
SECRET = (DATA / "key").read_text()
LOCK = threading.Lock()


def etag(content: bytes) -> str:
    return f'"{hashlib.sha256(content).hexdigest()[:32]}"'


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def is_signed(self) -> bool:
        """Verifies the AWS Signature Version 4 of a presigned URL."""
        url = urlsplit(self.path)
        query = dict(sorted(parse_qsl(url.query, keep_blank_values=True)))
        if not (signature := query.pop("X-Amz-Signature", "")):
            return False
        names, scope = query["X-Amz-SignedHeaders"], query["X-Amz-Credential"].partition("/")[2]
        headers = "".join(f"{name}:{self.headers[name]}\n" for name in names.split(";"))
        request = [self.command, url.path, urlencode(query, quote_via=quote), headers, names, "UNSIGNED-PAYLOAD"]
        digest = hashlib.sha256("\n".join(request).encode()).hexdigest()
        key = f"AWS4{SECRET}".encode()
        for part in [*scope.split("/"), f"AWS4-HMAC-SHA256\n{query['X-Amz-Date']}\n{scope}\n{digest}"]:
            key = hmac.digest(key, part.encode(), "sha256")
        return hmac.compare_digest(key.hex(), signature)

    def apply(self, body: bytes) -> tuple[int, bytes]:
        file = DATA / quote(urlsplit(self.path).path, safe="")
        expected = None if BUG == "if-match" else self.headers["If-Match"]
        must_be_new = BUG != "if-none-match" and self.headers["If-None-Match"] == "*"
        if self.command == "DELETE":
            file.unlink(missing_ok=True)
            return 204, b""
        if not file.exists() and (self.command == "GET" or expected):
            return 404, b"<Error><Code>NoSuchKey</Code></Error>"
        if self.command == "GET":
            return 200, file.read_bytes()
        if (must_be_new and file.exists()) or (expected and expected != etag(file.read_bytes())):
            return 412, b"<Error><Code>PreconditionFailed</Code></Error>"
        (DATA / "upload").write_bytes(body[:65535] if BUG == "truncates" else body)
        (DATA / "upload").replace(file)
        return 200, b""

    def serve(self) -> None:
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        if self.command == "PUT":
            time.sleep(0.02)  # The latency of an upload, during which other writes arrive.
        with LOCK:
            status, body = self.apply(body) if self.is_signed() else (403, b"<Error><Code>AccessDenied</Code></Error>")
        self.send_response_only(status)
        if (self.command, status) == ("GET", 200):
            self.send_header("ETag", etag(body))
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    do_GET = do_PUT = do_DELETE = serve


if BUG not in ("none", "if-match", "if-none-match", "truncates"):
    sys.exit(f"unknown bug {BUG}")
ThreadingHTTPServer.request_queue_size = 128
ThreadingHTTPServer((sys.argv[1], int(sys.argv[2])), Handler).serve_forever()
