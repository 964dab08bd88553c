"""psycopg and PostgreSQL."""

import contextlib
import glob
import shutil
import signal
import threading

import psycopg
from fixture import RelayTest, wait_until
from psycopg import errors

INSERT = "insert into payments values (%s) returning n"


def connect(port: int, autocommit: bool = True) -> psycopg.Connection:
    return psycopg.connect(host="127.0.0.1", port=port, user="postgres", autocommit=autocommit)


class Postgres(RelayTest):
    protocol, store_port, errors = "postgres", 5432, (psycopg.Error,)

    @classmethod
    def setUpClass(cls) -> None:
        programs, data = max(glob.glob("/usr/lib/postgresql/*/bin")), cls.folder()
        shutil.chown(data, "postgres")
        assert cls.start([f"{programs}/initdb", "--no-sync", "-EUTF8", data], user="postgres", cwd=data).wait() == 0
        command = [f"{programs}/postgres", "-F", "-D", data, "-k", data, "-h", "127.0.0.1"]
        cls.start(command, signal.SIGQUIT, user="postgres", cwd=data)
        wait_until(lambda: connect(cls.store_port), cls.errors)
        cls.direct = connect(cls.store_port)
        cls.direct.execute("""create table payments (n int);
            create function slow() returns trigger language plpgsql as 'begin perform pg_sleep(0.03); return null; end';
            create constraint trigger slow_commit after insert on payments initially deferred
                for each row execute function slow()""")

    def count(self) -> int:
        return self.direct.execute("select count(*) from payments").fetchone()[0]

    def workload(self, port: int) -> list[object]:
        results: list[object] = []
        with connect(port) as db:
            db.add_notify_handler(lambda notification: results.append(notification.payload))
            db.add_notice_handler(lambda notice: results.append(notice.message_primary))
            db.execute("create temp table t (n int unique initially deferred, s text); listen c")
            db.cursor().executemany("insert into t values (%s, %s)", [(n, "x" * n) for n in range(300)])
            with db.cursor().copy("copy t from stdin") as copy:
                for n in range(1000, 9000):
                    copy.write_row((n, "y" * 100))
            with self.assertRaises(errors.DataError), db.cursor().copy("copy t from stdin") as copy:
                copy.write("bad\n" * 100_000)
            with db.cursor().copy("copy t to stdout") as copy:
                results.append(b"".join(copy))
            with self.assertRaises(errors.UniqueViolation):
                db.execute("insert into t values (%s)", [1])
            with self.assertRaises(errors.DivisionByZero), db.pipeline():
                for n in (1, 0, 2):
                    db.execute("update t set s = 1 / %s where n = 1", [n])
            with db.transaction(), db.cursor("named") as cursor:
                results.append(cursor.execute("select * from t order by n").fetchmany(5))
            for sql in ("", "notify c, 'hello'", "do 'begin raise notice ''hi''; end'"):
                results.append(db.execute(sql).statusmessage)
            results.append(db.execute("select %b", [b"z" * 3_000_000], binary=True, prepare=True).fetchall())
            results.append(list(db.cursor().stream("select * from t order by n")))

            def cancel() -> None:
                wait_until(
                    lambda: self.direct.execute("select from pg_stat_activity where wait_event = 'PgSleep'").rowcount
                )
                db.cancel()

            canceler = threading.Thread(target=cancel)
            canceler.start()
            with self.assertRaises(errors.QueryCanceled):
                db.execute("select pg_sleep(60)")
            # Until it returns, the cancel request can also hit the next statement.
            canceler.join()
            results.append(db.execute("delete from t").rowcount)
        return results

    def test_transparent(self) -> None:
        self.check_transparent(self.workload, {"after COPY t", "after SELECT t", "after COMMIT", "after DELETE t"})

    def test_commit(self) -> None:
        def write(pipeline: bool) -> None:
            with (
                contextlib.closing(connect(self.port, autocommit=False)) as db,
                db.pipeline() if pipeline else contextlib.nullcontext(),
            ):
                db.execute(INSERT, [1])
                db.commit()

        self.check_decisions("COMMIT", lambda: write(False), self.count, "administrator command")
        # In a pipeline, psycopg may report the closed connection instead of the fatal error.
        self.check_decisions("COMMIT", lambda: write(True), self.count)

    def test_errors_equal_those_of_the_server(self) -> None:
        def error(port: int, sql: str) -> tuple[object, ...]:
            with self.assertRaises(psycopg.Error) as caught:
                connect(port).execute(sql)
            fields = caught.exception.diag
            return fields.severity, fields.sqlstate, fields.message_primary

        for sql, function in (("SELECT", "pg_cancel_backend"), ("COMMIT", "pg_terminate_backend")):
            self.triggers[f"before {sql}"] = lambda: "fail"
            self.assertEqual(
                error(self.port, sql), error(self.store_port, f"select {function}(pg_backend_pid()), pg_sleep(9)")
            )

    def test_autocommit(self) -> None:
        for write in (
            lambda: connect(self.port).execute(INSERT % 1),
            lambda: connect(self.port).execute(INSERT, [1]),
            lambda: connect(self.port).execute(INSERT, [1], prepare=True),
        ):
            self.check_decisions("INSERT payments", write, self.count, "QueryCanceled")

    def test_error_aborts_the_transaction(self) -> None:
        db, initial = connect(self.port, autocommit=False), self.count()
        db.execute(INSERT, [1])
        self.triggers["before SELECT"] = lambda: "fail"
        self.assertRaises(errors.QueryCanceled, db.execute, "select 1")
        self.assertRaises(errors.InFailedSqlTransaction, db.execute, INSERT, [1])
        db.commit()
        self.assertNotIn("after COMMIT", self.events)
        self.assertEqual(db.execute("select count(*) from payments").fetchone(), (initial,))

    def test_error_aborts_the_pipeline(self) -> None:
        initial = self.count()
        for sql in ("SELECT", "BEGIN"):
            db = connect(self.port)
            self.triggers[f"before {sql}"] = lambda: "fail"
            with self.assertRaises(psycopg.OperationalError), db.pipeline():
                for statement in (INSERT % 1, sql, INSERT % 2):
                    db.execute(statement)
            self.assertEqual(self.count(), initial)

    def test_late_write(self) -> None:
        db = connect(self.port, autocommit=False)
        db.execute(INSERT, [1])
        self.check_late_write("COMMIT", lambda: (db.pgconn.send_query(b"commit"), db.close()), self.count)
