"""MySQL: a torn page 5 of ibdata1 prevents the start, although the doublewrite files have an intact copy.

Needs mysqld and strace. Kills the server just before it syncs the file, and then undoes the last 4 KiB of one page write.
The control tears a table's page in the same way. The server opens no TCP port. Exits with 1 if only the control recovers.
"""

import getpass
import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

PAGE, BLOCK = 16384, 4096
OPTIONS = [
    "--no-defaults",
    "--skip-networking",
    "--mysqlx=OFF",
    "--innodb-flush-method=fsync",
    "--log-error-verbosity=3",
]


def serve(data: Path, statements: str, *options: str, kill_at_sync_of: Path | None = None) -> tuple[int, str]:
    """Runs the statements at the server's start, and returns its exit code and log."""
    script = data.with_suffix(".sql")
    script.write_text(statements + "\n")
    command = ["mysqld", *OPTIONS, f"--user={getpass.getuser()}", f"--datadir={data}", f"--socket={data}.sock"]
    command += [f"--init-file={script}", f"--secure-file-priv={data.parent}", *options]
    if kill_at_sync_of:
        kill = "inject=fsync,fdatasync:error=EIO:signal=KILL"
        command = ["strace", "-f", "-o", os.devnull, "-P", str(kill_at_sync_of), "-e", kill, *command]
    server = subprocess.run(command, capture_output=True, text=True, errors="replace", check=False, timeout=120)
    return server.returncode, server.stderr


def read_page(file: Path, number: int) -> bytes:
    return file.read_bytes()[number * PAGE : (number + 1) * PAGE]


def write_page(file: Path, number: int, page: bytes) -> None:
    with file.open("r+b") as output:
        os.pwrite(output.fileno(), page, number * PAGE)


def recovers(data: Path, label: str, *options: str) -> bool:
    rows = data.with_suffix(".rows")
    rows.unlink(missing_ok=True)
    code, log = serve(data, f"SELECT k FROM test.t INTO OUTFILE '{rows}';\nSHUTDOWN;", *options)
    print(f"{label}: exit code {code}, rows {rows.read_text().split() if rows.exists() else 'unavailable'}")
    for line in log.splitlines():
        if "[FATAL]" in line or "Recovered page" in line:
            print("  " + line.partition("[InnoDB] ")[2].partition(". ")[0])
    return code == 0 and rows.exists()


def survives_tear(base: Path, name: str, number: int, statements: str) -> bool:
    data = base.with_name(Path(name).stem)
    shutil.copytree(base, data)
    file = data / name
    old = read_page(file, number)
    serve(data, statements, kill_at_sync_of=file)
    new = read_page(file, number)
    if new == old or not any(new in copy.read_bytes() for copy in data.glob("*.dblwr")):
        raise RuntimeError(
            f"the kill left no unsynced write of page {number} of {name} with a doublewrite copy; try again"
        )
    write_page(file, number, new[:-BLOCK] + old[-BLOCK:])
    if recovers(data, f"page {number} of {name} torn"):
        return True
    recovers(data, "with innodb_force_recovery=1", "--innodb-force-recovery=1")
    recovers(data, "then without it")
    return False


def main(base: Path) -> int:
    setup = "CREATE DATABASE test;\nCREATE TABLE test.t (k INT PRIMARY KEY);\nINSERT INTO test.t VALUES (1);"
    code, log = serve(base, setup, "--initialize")
    if code:
        raise RuntimeError(log)
    if not survives_tear(base, "test/t.ibd", 4, "INSERT INTO test.t VALUES (2);\nSHUTDOWN;"):
        raise RuntimeError("the control did not recover")
    # The start itself writes page 5.
    return int(not survives_tear(base, "ibdata1", 5, "SHUTDOWN;"))


with tempfile.TemporaryDirectory() as temporary:
    sys.exit(main(Path(temporary) / "base"))
