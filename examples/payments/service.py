"""A payment service on the PostgreSQL server at DATABASE_URL. Usage: service.py HOST PORT BUG

POST /accounts/NAME pays an invoice once per Idempotency-Key. 402 means that nothing was paid.
GET /accounts/NAME lists the paid invoices.
"""

import json
import os
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, replace
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from uuid import uuid4

import psycopg

pool: list[psycopg.Connection] = []


@contextmanager
def transaction() -> Iterator[psycopg.Connection]:
    try:
        db = pool.pop()
    except IndexError:
        db = psycopg.connect(os.environ["DATABASE_URL"], connect_timeout=2)
    try:
        yield db
        db.commit()
    except psycopg.Error:
        db.close()
        raise
    pool.append(db)


class Declined(Exception):
    """Nothing was paid."""


@dataclass
class Payment:
    key: str
    account: str
    invoice: int

    def claim_key(self, db: psycopg.Connection) -> bool:
        return db.execute("INSERT INTO requests VALUES (%s) ON CONFLICT DO NOTHING", [self.key]).rowcount == 1

    def insert(self, db: psycopg.Connection) -> None:
        db.execute("INSERT INTO payments VALUES (%s, %s)", [self.account, self.invoice])


def pay(payment: Payment) -> None:
    """Correct: the key and the payment commit together."""
    with transaction() as db:
        if payment.claim_key(db):
            payment.insert(db)


def check_then_act(payment: Payment) -> None:
    """Two concurrent attempts both find no key."""
    with transaction() as db:
        if not db.execute("SELECT 1 FROM requests WHERE id = %s", [payment.key]).fetchone():
            payment.insert(db)
            payment.claim_key(db)


def key_first(payment: Payment) -> None:
    """After an error between the transactions, the next attempt reports a payment that was never made."""
    with transaction() as db:
        is_new = payment.claim_key(db)
    if is_new:
        with transaction() as db:
            payment.insert(db)


def retry_with_new_key(payment: Payment) -> None:
    """A commit that raises an error may have succeeded."""
    try:
        pay(payment)
    except psycopg.OperationalError:
        pay(replace(payment, key=str(uuid4())))


def decline_on_error(payment: Payment) -> None:
    """The same mistake, but the customer is told that the payment failed."""
    try:
        pay(payment)
    except psycopg.OperationalError as error:
        raise Declined from error


def async_commit(payment: Payment) -> None:
    """A crash of the database loses the latest payments."""
    with transaction() as db:
        db.execute("SET LOCAL synchronous_commit = off")
        if payment.claim_key(db):
            payment.insert(db)


BUGS = {
    "none": pay,
    "check-then-act": check_then_act,
    "key-first": key_first,
    "retry-with-new-key": retry_with_new_key,
    "decline-on-error": decline_on_error,
    "async-commit": async_commit,
}


def list_invoices(account: str) -> list[int]:
    with transaction() as db:
        return [invoice for (invoice,) in db.execute("SELECT invoice FROM payments WHERE account = %s", [account])]


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def handle(self) -> None:
        with suppress(ConnectionError):
            super().handle()

    def respond(self, work: Callable[[str], object]) -> None:
        try:
            status, result = 200, work(self.path.removeprefix("/accounts/"))
        except Declined:
            status, result = 402, "declined"
        except psycopg.Error as error:
            status, result = 503, str(error)
        body = json.dumps(result).encode()
        self.wfile.write(b"HTTP/1.1 %d -\r\nContent-Length: %d\r\n\r\n%s" % (status, len(body), body))

    def do_GET(self) -> None:
        self.respond(list_invoices)

    def do_POST(self) -> None:
        invoice = json.loads(self.rfile.read(int(self.headers["Content-Length"])))["invoice"]
        self.respond(lambda account: BUGS[bug](Payment(self.headers["Idempotency-Key"], account, invoice)))


host, port, bug = sys.argv[1:]
if bug not in BUGS:
    sys.exit(f"unknown bug {bug!r}; expected one of: {', '.join(BUGS)}")
ThreadingHTTPServer.request_queue_size = 128
ThreadingHTTPServer((host, int(port)), Handler).serve_forever()
