"""A Procrastinate producer and worker on the PostgreSQL server at STORE_URL. Usage: procrastinate_host.py HOST PORT"""

import asyncio
import logging
import os
import sys
from threading import Thread

from host import serve
from procrastinate import App, PsycopgConnector, RetryStrategy

app = App(connector=PsycopgConnector(conninfo=os.environ["STORE_URL"], max_size=12))


@app.task(name="record", retry=RetryStrategy(wait=1))
async def record(key: str, value: int) -> None:
    await app.connector.execute_query_async("INSERT INTO done VALUES (%(key)s, %(value)s)", key=key, value=value)


@app.periodic(cron="* * * * * */5")
@app.task(name="retry_stalled_jobs", queueing_lock="retry_stalled_jobs")
async def retry_stalled_jobs(timestamp: int) -> None:
    """The manual's recipe for the jobs of dead workers, with shorter intervals."""
    for job in await app.job_manager.get_stalled_jobs(seconds_since_heartbeat=5):
        await app.job_manager.retry_job(job)


async def main() -> None:
    loop = asyncio.get_running_loop()

    def submit(key: str, value: int) -> None:
        asyncio.run_coroutine_threadsafe(record.defer_async(key=key, value=value), loop).result()

    def done(key: str) -> list[int]:
        query = app.connector.execute_query_all_async("SELECT DISTINCT value FROM done WHERE key = %(key)s", key=key)
        return [row["value"] for row in asyncio.run_coroutine_threadsafe(query, loop).result()]

    async with app.open_async():
        Thread(target=serve, args=("procrastinate", submit, done), daemon=True).start()
        await app.run_worker_async(concurrency=4, fetch_job_polling_interval=1, update_heartbeat_interval=1)


if __name__ == "__main__":
    logging.basicConfig(format="%(asctime)s %(name)s %(message)s")
    asyncio.run(main())
    sys.exit("the worker has stopped")
