"""A DBOS executor on the PostgreSQL server at STORE_URL. Usage: dbos_host.py HOST PORT

EXECUTOR is its ID, under which it recovers its workflows after a restart. START is `queue` or `direct`.
"""

import os

from dbos import DBOS, SetWorkflowID, SQLAlchemyDatasource
from host import serve
from sqlalchemy import text

URL = os.environ["STORE_URL"].replace("postgres://", "postgresql://")
DBOS(config={"name": "jobs", "system_database_url": URL, "executor_id": os.environ["EXECUTOR"], "enable_otlp": False})
database = SQLAlchemyDatasource.create(URL)


@database.transaction
def insert(key: str, value: int) -> None:
    database.sql_session().execute(text("INSERT INTO done VALUES (:key, :value)"), {"key": key, "value": value})


@DBOS.workflow()
def record(key: str, value: int) -> None:
    insert(key, value)


def submit(key: str, value: int, request_id: str) -> None:
    with SetWorkflowID(request_id):
        start(record, key, value)


def done(key: str) -> list[int]:
    with database.engine.connect() as connection:
        values = list(connection.scalars(text("SELECT value FROM done WHERE key = :key"), {"key": key}))
    # DBOS deliberately does not retry a canceled statement. Its workflow ends with an error, and is not lost.
    canceled = [w.input["args"] for w in DBOS.list_workflows(status="ERROR") if "QueryCanceled" in str(w.error)]
    return values + [value for k, value in canceled if k == key and value not in values]


DBOS.launch()
queue = DBOS.register_queue("jobs", polling_interval_sec=0.2)
start = {"queue": queue.enqueue, "direct": DBOS.start_workflow}[os.environ["START"]]
serve("dbos", submit, done)
