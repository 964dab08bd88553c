"""MySQL: with O_DIRECT, InnoDB overwrites pages without first syncing their doublewrite copies.

Needs mysqld and strace. Traces a start and a shutdown with each flush method. The server opens no TCP port.
Exits with 1 if the server wrote to its doublewrite files and never synced them.
"""

import getpass
import re
import subprocess
import sys
import tempfile
from pathlib import Path


def main(folder: Path) -> int:
    script, trace = folder / "stop.sql", folder / "trace"
    script.write_text("SHUTDOWN;\n")
    mysqld = ["mysqld", "--no-defaults", "--skip-networking", "--mysqlx=OFF", f"--user={getpass.getuser()}"]
    mysqld += [f"--datadir={folder}/db", f"--socket={folder}/socket"]
    strace = ["strace", "-f", "-y", "--seccomp-bpf", "-o", str(trace), "-e", "pwrite64,fsync,fdatasync"]
    subprocess.run([*mysqld, "--initialize"], capture_output=True, check=True, timeout=120)
    is_unsynced = False
    for method in ["fsync", "O_DIRECT"]:
        command = [*strace, *mysqld, f"--init-file={script}", f"--innodb-flush-method={method}"]
        subprocess.run(command, capture_output=True, check=True, timeout=120)
        calls = re.findall(r"(\w+)\(\d+<[^>]*\.dblwr>", trace.read_text())
        writes = calls.count("pwrite64")
        syncs = len(calls) - writes
        print(f"{method}: {writes} writes and {syncs} syncs of the doublewrite files")
        is_unsynced |= writes > 0 and syncs == 0
    return int(is_unsynced)


with tempfile.TemporaryDirectory() as temporary:
    sys.exit(main(Path(temporary)))
