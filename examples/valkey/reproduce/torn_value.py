"""Zeroes the append-only file from a page boundary inside its last value, as a power failure before the fsync can.

With `--control`, the file is cut there instead.
"""

import sys
import tempfile
from pathlib import Path

from server import request, server

PAGE = 4096

with tempfile.TemporaryDirectory() as name:
    data = Path(name)
    with server(data):
        request(data, "SET k old")
        request(data, f"SET k {'x' * 2 * PAGE}")
    [file] = data.rglob("*.aof")
    content = file.read_bytes()
    file.write_bytes(content[:PAGE].ljust(PAGE if "--control" in sys.argv else len(content), b"\0"))
    with server(data):
        length, last_bits = request(data, "STRLEN k"), request(data, "BITCOUNT k -1 -1")
    print("length of the value:", length[1:])
if last_bits == ":0":
    sys.exit("BUG: the value ends with zeros, which no client wrote")
