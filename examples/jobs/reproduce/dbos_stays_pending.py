"""Cancels the statement that records a DBOS workflow's outcome. Exits with 1 if the workflow then stays PENDING.

Usage: dbos_stays_pending.py URL

URL is that of a disposable PostgreSQL database, and begins with postgresql://.
"""

import sys
import time
from threading import Event
from uuid import uuid4

import psycopg
from dbos import DBOS

WAIT_SECONDS = 60
started, may_return = Event(), Event()


@DBOS.workflow()
def work() -> None:
    started.set()
    may_return.wait()


def launch(url: str) -> None:
    DBOS(config={"name": "pending", "system_database_url": url, "enable_otlp": False, "log_level": "CRITICAL"})
    DBOS.launch()


def succeeds(label: str, ids: list[str]) -> bool:
    for _ in range(WAIT_SECONDS):
        time.sleep(1)
        statuses = [DBOS.get_workflow_status(workflow).status for workflow in ids]
        if ok := set(statuses) == {"SUCCESS"}:
            break
    print("ok " if ok else "BUG", label, statuses)
    return ok


def interrupt(url: str, function: str) -> list[str]:
    """Enqueues two workflows, and calls the SQL function on the backend that records the first one's outcome."""
    started.clear()
    may_return.clear()
    queue = DBOS.register_queue(str(uuid4()), global_concurrency=1)
    first = queue.enqueue(work).workflow_id
    started.wait()
    with psycopg.connect(url) as db:
        # The lock makes the statement wait, so that it can be hit.
        db.execute("SELECT FROM dbos.workflow_status WHERE workflow_uuid = %s FOR UPDATE", [first])
        may_return.set()
        time.sleep(2)
        hits = db.execute(f"SELECT {function}(pid) FROM pg_stat_activity WHERE wait_event = 'transactionid'").rowcount
        assert hits == 1, f"{hits} statements were waiting"
        time.sleep(1)
    return [first, queue.enqueue(work).workflow_id]


def main(url: str) -> int:
    launch(url)
    assert succeeds("terminated connection (control):", interrupt(url, "pg_terminate_backend"))
    ids = interrupt(url, "pg_cancel_backend")
    ok = succeeds("canceled statement:", ids)
    DBOS.destroy()
    launch(url)
    succeeds("after a restart:", ids)
    DBOS.destroy()
    return int(not ok)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1]) if len(sys.argv) == 2 else __doc__)
