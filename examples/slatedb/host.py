"""Serves a SlateDB writer over HTTP. Usage: host.py HOST PORT FOLDER|s3://BUCKET NAME=VALUE..."""

import asyncio
import importlib.metadata
import json
import random
import sys
from contextlib import suppress
from typing import Any

import slatedb.uniffi as slate

OPTIONS = dict(option.split("=") for option in sys.argv[4:])
ON_S3 = sys.argv[3].startswith("s3://")
if ON_S3:
    s3 = slate.ObjectStoreBuilder.from_env(slate.ObjectStoreType.S3)
    s3.with_url(sys.argv[3])
    PATH, STORE = "db", s3.build()
else:
    PATH, STORE = sys.argv[3].lstrip("/") + "/db", slate.ObjectStore.resolve("file:///")
ADMIN = slate.AdminBuilder(PATH, STORE).build()
SETTINGS = {
    "flush_interval": "20ms",
    "wal_enabled": OPTIONS["wal"] == "on",
    "l0_sst_size_bytes": int(OPTIONS["sst_bytes"]),
    "min_filter_keys": 1,
    "manifest_poll_interval": "200ms",
    "compactor_options.poll_interval": "200ms",
    "compactor_options.commit_compacted_interval": "200ms",
    "compactor_options.checkpoint_lifetime": "20s",
    "compactor_options.worker_heartbeat_timeout": "3s",
    "compactor_options.worker.heartbeat_interval": "500ms",
    "compactor_options.worker.compactions_poll_interval": "200ms",
    "compactor_options.worker.max_sst_size": int(OPTIONS["sst_bytes"]),
    # Boundary files need conditional overwrites, which a local folder lacks.
    "garbage_collector_options.boundary_files_enabled": ON_S3,
}


class RejectedError(Exception):
    """The request definitely failed."""


class Concatenate(slate.MergeOperator):
    def merge(self, key: bytes, existing_value: bytes | None, operand: bytes) -> bytes:
        return (existing_value or b"") + operand


def choose(option: str, *ways: str) -> str:
    return random.choice(ways) if OPTIONS[option] == "mixed" else OPTIONS[option]


def between(start: bytes | None = None, end: bytes | None = None, inclusive: bool = False) -> Any:
    return slate.KeyRange(start=start, start_inclusive=True, end=end, end_inclusive=inclusive)


async def scan(source: Any, keys: Any, descending: bool = False, variant: int | None = None) -> Any:
    rng = random.Random(variant)
    options = slate.ScanOptions(
        durability_filter=slate.DurabilityLevel.MEMORY,
        dirty=False,
        read_ahead_bytes=rng.choice([1, 65536]),
        cache_blocks=rng.random() < 0.5,
        max_fetch_tasks=2,
        order=slate.IterationOrder.DESCENDING if descending else slate.IterationOrder.ASCENDING,
    )
    return await source.scan_with_options(keys, options)


async def fetch(rows: Any, limit: int | None) -> list[Any]:
    pairs: list[Any] = []
    while len(pairs) != limit and (row := await rows.next()):
        pairs.append((row.key.decode(), decode(row.value)))
    return pairs


async def await_durable(db: Any, write: Any, flush: bool = False) -> None:
    """Reads may see data that is not durable yet, or come from a fenced writer. A later write rules out both."""
    write = write or await db.put(b"barrier", b"0")
    if hasattr(write, "await_durable"):  # in 0.15, the write itself waits
        if flush:
            await db.flush()
        await write.await_durable()


def put(target: Any, key: str, value: Any) -> Any:
    return target.delete(key.encode()) if value is None else target.put(key.encode(), json.dumps(value).encode())


async def get(source: Any, key: bytes) -> bytes:
    """Reads a key in the way that the option `reads` selects."""
    way = choose("reads", "get", "ascending", "descending", "seek")
    if way == "get":
        return await source.get(key) or b""
    # A range of exactly one key would be served as a point read.
    rows = await scan(source, between() if way == "seek" else between(key, key + b" ", True), way == "descending")
    row = await rows.next()
    while row and row.key < key:
        if random.random() < 0.5:
            await rows.seek(key)
        row = await rows.next()
    return row.value if row and row.key == key else b""


def decode(stored: bytes) -> Any:
    """A list is stored as its elements, each followed by a comma."""
    return json.loads(b"[%s]" % stored[:-1] if stored.endswith(b",") else stored or b"null")


async def run_step(db: Any, handles: dict[str, Any], f: str, txn: str, cursor: str, variant: int, **step: Any) -> Any:
    """Runs a step of the workload `table`. `handles` has the open transactions and cursors."""
    if f == "begin":
        handles[txn] = await db.begin(slate.IsolationLevel.SERIALIZABLE_SNAPSHOT)
    if (txn and txn not in handles) or (f == "fetch" and cursor not in handles):
        raise RejectedError("unknown transaction or cursor")
    source, result, write = handles.get(txn, db), None, None
    is_read = not txn and f in ("get", "scan", "open")
    if is_read and variant % 3 == 0:
        source = await db.snapshot()
    match f:
        case "get":
            result = decode(await source.get(step["key"].encode()) or b"")
        case "scan" | "open":
            inclusive = variant % 2 == 1
            keys = between(step["start"].encode(), step["last" if inclusive else "end"].encode(), inclusive)
            rows = await scan(source, keys, step["descending"], variant)
            if cursor:
                handles[cursor] = rows, source  # a snapshot has to outlive its cursor
            result = await fetch(rows, step["limit"])
        case "fetch":
            rows, _ = handles[cursor]
            if step["seek"]:
                await rows.seek(step["seek"].encode())
            result = await fetch(rows, step["limit"])
        case "write" if txn:
            for change in step["changes"]:
                await put(source, *change)
        case "write" if step["changes"]:
            batch = slate.WriteBatch()
            for change in step["changes"]:
                put(batch, *change)
            write = await db.write(batch)
        case "commit":
            write = await handles.pop(txn).commit()
        case "rollback":
            await handles.pop(txn).rollback()
    # The writes of earlier steps are durable, so a read needs a barrier only if another writer may have fenced this one.
    if write or (OPTIONS["writers"] != "1" and (is_read or f == "begin")):
        await await_durable(db, write, flush=True)
    return result


class Writer:
    """A path is served by the method of its name."""

    db: Any
    handles: dict[str, Any]
    stepping, reopening = asyncio.Lock(), asyncio.Lock()

    async def open(self) -> None:
        builder, settings = slate.DbBuilder(PATH, STORE), slate.Settings.default()
        for name, value in SETTINGS.items():
            settings.set(name, json.dumps(value))
        builder.with_settings(settings)
        builder.with_sst_block_size(slate.SstBlockSize.BLOCK1_KIB)
        if OPTIONS["appends"] != "put":
            builder.with_merge_operator(Concatenate())
        self.db, self.handles = await builder.build(), {}

    async def require_open(self) -> None:
        if self.db.status().close_reason:
            await asyncio.sleep(0.1)
            raise RejectedError("closed")

    async def table(self, f: str, keep: list[str], **step: Any) -> Any:
        async with self.stepping:
            await self.require_open()
            self.handles = {name: handle for name, handle in self.handles.items() if name in keep}
            if f == "maintain":
                return await getattr(self, step["task"])()
            if f == "reopen":
                async with self.reopening:
                    await self.close()
                    return await self.open()
            return await run_step(self.db, self.handles, f, **step)

    async def txn(self, steps: list[Any], abort: bool = False, pause_ms: int = 0) -> Any:
        await self.require_open()
        db, reads = self.db, []
        txn = await db.begin(slate.IsolationLevel.SERIALIZABLE_SNAPSHOT)
        for f, name, value in steps:
            key, encoded = str(name).encode(), json.dumps(value).encode()
            if f == "r":
                reads.append(decode(await get(txn, key)))
            elif f == "scan":
                start, end, limit, descending = name
                reads.append(await fetch(await scan(txn, between(start.encode(), end.encode()), descending), limit))
            elif f in ("w", "delete"):
                await put(txn, name, value)
            elif f == "add":
                await txn.put(key, b"%d" % (int(await get(txn, key) or 0) + value))
            elif choose("appends", "put", "merge") == "merge":
                await txn.merge(key, encoded + b",")
            else:
                await txn.put(key, await get(txn, key) + encoded + b",")
            await asyncio.sleep(pause_ms / 1000 / len(steps))
        if abort:
            return await txn.rollback()
        await await_durable(db, await txn.commit())
        return reads[0] if len(reads) == 1 else reads

    async def flush(self) -> None:
        await self.db.flush_with_options(slate.FlushOptions(flush_type=slate.FlushType.MEM_TABLE))

    async def close(self) -> None:
        await self.db.shutdown()

    async def checkpoint(self) -> None:
        await ADMIN.create_detached_checkpoint(slate.CheckpointOptions(lifetime_ms=5000, source=None, name=None))

    async def compact(self) -> None:
        runs = [run.id for run in (await ADMIN.read_manifest(None)).compacted]
        if runs:
            sources = [slate.SourceId.SORTED_RUN(run) for run in runs]
            await ADMIN.submit_compaction(slate.CompactionSpec.TIERED(b"", sources, min(runs)))

    async def gc(self) -> None:
        old = slate.GarbageCollectorDirectoryOptions(interval_ms=None, min_age_ms=15000, dry_run=False)
        options = slate.GarbageCollectorOptions(wal_options=old, compacted_options=old, disable_boundary_files=True)
        # Without boundary files, only data files may be collected while a writer is paused.
        if ON_S3:
            options.disable_boundary_files = False
            options.manifest_options = options.compactions_options = old
        await ADMIN.run_gc_once(options)

    async def integrity(self) -> list[str]:
        """Compares a full scan of a snapshot with point reads."""
        while self.db.status().close_reason:  # a fenced writer has to wait for its turn
            await asyncio.sleep(0.1)
        snapshot, descending = await self.db.snapshot(), choose("reads", "ascending", "descending") == "descending"
        rows, keys, problems = await scan(snapshot, between(), descending), [], []
        while row := await rows.next():
            keys.append(row.key)
            if row.value != await snapshot.get(row.key):
                problems.append(f"scan and get differ for {row.key.decode()}")
        return problems[:1] if keys == sorted(set(keys), reverse=descending) else ["scan is out of order"]

    async def version(self) -> str:
        return importlib.metadata.version("slatedb")


async def serve(requests: asyncio.StreamReader, responses: asyncio.StreamWriter) -> None:
    with suppress(asyncio.IncompleteReadError, ConnectionError):
        while True:
            head = (await requests.readuntil(b"\r\n\r\n")).decode().lower().split()
            length = int(head[head.index("content-length:") + 1]) if "content-length:" in head else 0
            arguments = json.loads(await requests.readexactly(length) or "{}")
            try:
                status, result = 200, await getattr(writer, head[1][1:])(**arguments)
            except RejectedError as error:
                status, result = 409, str(error)
            except slate.Error.Transaction:
                status, result = 409, "conflict"
            except slate.Error as error:
                status, result = 500, repr(error)
                print(head[1], result)
            body = json.dumps(result).encode()
            responses.write(b"HTTP/1.1 %d -\r\nContent-Length: %d\r\n\r\n%s" % (status, len(body), body))
    responses.close()


async def main() -> None:
    print("SlateDB", await writer.version())
    server = None
    while True:
        try:
            await writer.open()
            server = server or await asyncio.start_server(serve, sys.argv[1], int(sys.argv[2]))
            while True:
                await asyncio.sleep(0.2)
                async with writer.reopening:
                    if writer.db.status().close_reason:
                        break
                    if OPTIONS["wal"] == "off":
                        await writer.flush()
            await writer.close()
        except slate.Error as error:
            print("writer stopped:", repr(error))
        # Opening the database again fences any other writer, so let that one work first.
        await asyncio.sleep(2)


writer = Writer()
asyncio.run(main())
