"""redis-py and Redis."""

import socket

import redis
from fixture import RelayTest, wait_until


def connect(port: int, timeout: float = 30) -> redis.Redis:
    # Clients with their own pool do not retry.
    return redis.Redis(connection_pool=redis.ConnectionPool(host="127.0.0.1", port=port, socket_timeout=timeout))


def inline(port: int, commands: str) -> bytes:
    with socket.create_connection(("127.0.0.1", port), 30) as connection:
        connection.sendall(f"{commands};QUIT;".replace(";", "\r\n").encode())
        return connection.makefile("rb").read()


class Redis(RelayTest):
    protocol, store_port, errors = "redis", 6379, (redis.RedisError,)

    @classmethod
    def setUpClass(cls) -> None:
        cls.start(["redis-server", "--bind", "127.0.0.1", "--save", "", "--lua-time-limit", "10"], cwd=cls.folder())
        cls.direct = connect(cls.store_port)
        wait_until(cls.direct.ping, cls.errors)

    def count(self) -> int:
        return self.direct.llen("queue:1")

    def workload(self, port: int) -> list[object]:
        db = connect(port)
        results = [db.flushall(), db.set("big", b"\r\n" * 2_000_000), db.get("big"), db.blpop("none", 0.05)]
        for transaction in (False, True):
            pipeline = db.pipeline(transaction)
            for n in range(300):
                pipeline.hset("hash", n % 7, n).hgetall("hash").incr("hash")
            results.append(repr(pipeline.execute(raise_on_error=False)))
        results.append(db.register_script("return {1, {KEYS[1]}}")(["job:1"]))
        with db.pubsub() as subscriber:
            subscriber.subscribe("a", "b")
            subscriber.psubscribe("*")
            results += [subscriber.get_message(timeout=30) for _ in range(3)] + [db.publish("a", "x")]
            subscriber.ping()
            results += [subscriber.get_message(timeout=30) for _ in range(3)]
        resp3 = "HELLO 3;ECHO start;CLIENT TRACKING on;GET k;SET k 1;SUBSCRIBE c;PUBLISH c x;MULTI;PUBLISH c y;EXEC"
        results.append(inline(port, f"{resp3};HGETALL hash;UNSUBSCRIBE;RESET;INCR last").partition(b"start")[2])
        results.append(inline(port, "CLIENT REPLY OFF;INCR off;CLIENT REPLY ON;CLIENT REPLY SKIP;INCR off;GET off"))
        self.assertNotIn("after INCR off", self.events)
        return results

    def test_transparent(self) -> None:
        self.check_transparent(self.workload, {"after EVALSHA job:#", "after INCR last", "after GET off"})

    def test_decisions(self) -> None:
        db = connect(self.port)
        self.check_decisions("LPUSH queue:#", lambda: db.lpush("queue:1", 1), self.count, "BUSY")
        self.check_decisions("EXEC", lambda: db.pipeline().lpush("queue:1", 1).execute(), self.count, "BUSY")

    def test_error_aborts_the_transaction(self) -> None:
        for name in ("MULTI", "GET k"):
            self.triggers[f"before {name}"] = lambda: "fail"
            self.assertRaises(redis.RedisError, connect(self.port).pipeline().incr("n").get("k").incr("n").execute)
            self.assertIsNone(self.direct.get("n"))

    def test_errors_equal_those_of_a_busy_server(self) -> None:
        commands = "GET a;WATCH a;MULTI;INCR a;EXEC;DISCARD"
        self.triggers |= {f"before {name}": lambda: "fail" for name in ("GET a", "INCR a", "EXEC")}
        injected = inline(self.port, commands)
        with socket.create_connection(("127.0.0.1", self.store_port)) as script:
            script.sendall(b"EVAL 'while true do end' 0\r\n")
            wait_until(lambda: b"BUSY" in inline(self.store_port, "GET a"))
            real = inline(self.store_port, commands)
            inline(self.store_port, "SCRIPT KILL")
            script.recv(1)
        self.assertEqual(injected, real)

    def test_late_write(self) -> None:
        self.check_late_write("EXEC", connect(self.port, 1).pipeline().lpush("queue:1", 1).execute, self.count)
