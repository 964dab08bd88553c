"""Shows that Fjall does not open if a page inside its journal's last batch has not reached the disk.

Needs `rust-engines` on the PATH. Exits with 1 if the database cannot be opened.
"""

import argparse
import json
import random
import socket
import string
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import closing, contextmanager
from http.client import HTTPConnection
from pathlib import Path
from typing import Any

PAGE = 4096


@contextmanager
def serve(folder: str) -> Iterator[HTTPConnection]:
    with socket.create_server(("127.0.0.1", 0)) as free:
        address = f"127.0.0.1:{free.getsockname()[1]}"
    command = ["rust-engines", "fjall", address, folder, f"memtable_bytes={64 << 20}", "blobs=false"]
    with subprocess.Popen(command) as host, closing(HTTPConnection(address)) as connection:
        try:
            while connection.sock is None:
                if host.poll() is not None:
                    sys.exit("the database cannot be opened")
                try:
                    connection.connect()
                except ConnectionRefusedError:
                    time.sleep(0.02)
            yield connection
        finally:
            host.kill()


def transact(connection: HTTPConnection, *step: str) -> Any:
    connection.request("POST", "/txn", json.dumps({"steps": [step]}))
    return json.load(connection.getresponse())


parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("--control", action="store_true", help="lose the rest of the batch too")
lost_pages = 3 if parser.parse_args().control else 1

with tempfile.TemporaryDirectory() as folder:
    with serve(folder) as connection:
        transact(connection, "w", "first", "synced")
        # The journal's compression finds nothing to shorten in these letters.
        letters = random.Random(1).choices(string.ascii_letters + string.digits, k=9000)
        transact(connection, "w", "second", "".join(letters))
    # The second page has only the second value. Until that commit's fsync, the disk may still have a hole there.
    with Path(folder, "db/0.jnl").open("r+b") as journal:
        journal.seek(PAGE)
        journal.write(bytes(lost_pages * PAGE))
    with serve(folder) as connection:
        print("the database opens, and the first value is", transact(connection, "r", "first"))
