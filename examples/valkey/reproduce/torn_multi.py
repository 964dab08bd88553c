"""Cuts the append-only file inside a transaction's last value, as a power failure can, and restarts twice.

With `--control`, the cut is between two commands of the transaction.
"""

import sys
import tempfile
from pathlib import Path

from server import connect, request, server


def set_together(folder: Path, first: str, second: str) -> None:
    with connect(folder) as connection:
        connection.sendall(f"MULTI\r\nSET {first} value\r\nSET {second} value\r\nEXEC\r\n".encode())
        if "*2\n" not in connection.makefile():
            raise ConnectionError("the transaction did not commit")


with tempfile.TemporaryDirectory() as name:
    data = Path(name)
    with server(data):
        set_together(data, "a", "b")
    [file] = data.rglob("*.aof")
    content = file.read_bytes()
    file.write_bytes(content[: content.rindex(b"*3" if "--control" in sys.argv else b"lue")])
    with server(data):
        set_together(data, "c", "d")
    with server(data):
        keys = [key for key in "abcd" if request(data, f"EXISTS {key}") == ":1"]
    print("keys:", *keys)
    print("CRITICAL lines in the log:", (data / "log").read_text().count("== CRITICAL =="))
if keys != ["c", "d"]:
    sys.exit("BUG: only the second transaction was stored whole, so the keys should be c and d")
