"""A Dramatiq producer and worker on the Redis server at STORE_URL. Usage: dramatiq_host.py HOST PORT"""

import logging
import os

import dramatiq
from dramatiq.brokers.redis import RedisBroker
from host import serve

logging.basicConfig(level=logging.INFO, format="%(asctime)s %(name)s %(message)s")
# With the defaults, the messages of a dead worker would return only after the test has ended.
broker = RedisBroker(url=os.environ["STORE_URL"], heartbeat_timeout=5000, maintenance_chance=500_000)
dramatiq.set_broker(broker)


@dramatiq.actor(max_retries=None, min_backoff=100, max_backoff=1000)
def record(key: str, value: int) -> None:
    broker.client.sadd(f"done:{key}", value)


def submit(key: str, value: int) -> None:
    record.send(key, value)


def done(key: str) -> list[int]:
    return [int(value) for value in broker.client.smembers(f"done:{key}")]


broker.emit_after("process_boot")
dramatiq.Worker(broker).start()
serve("dramatiq", submit, done)
