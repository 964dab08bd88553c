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


class Concatenate(slate.MergeOperator):
    def merge(self, key: bytes, existing_value: bytes | None, operand: bytes) -> bytes:
        return (existing_value or b"") + operand


async def scan(source: Any, only: bytes | None = None, order: str = "ASCENDING") -> Any:
    options = slate.ScanOptions(
        durability_filter=slate.DurabilityLevel.MEMORY,
        dirty=False,
        read_ahead_bytes=random.choice([1, 65536]),
        cache_blocks=random.random() < 0.5,
        max_fetch_tasks=2,
        order=slate.IterationOrder[order],
    )
    # A range of exactly one key would be served as a point read.
    keys = slate.KeyRange(start=only, start_inclusive=True, end=only and only + b" ", end_inclusive=True)
    return await source.scan_with_options(keys, options)


async def get(source: Any, key: bytes) -> bytes:
    """Reads a key in the way that the option `reads` selects."""
    if OPTIONS["reads"] == "get":
        return await source.get(key) or b""
    rows = await (scan(source) if OPTIONS["reads"] == "seek" else scan(source, key, OPTIONS["reads"].upper()))
    row = await rows.next()
    while row and row.key < key:
        if random.random() < 0.5:
            await rows.seek(key)
        row = await rows.next()
    return row.value if row and row.key == key else b""


def decode(stored: bytes) -> Any:
    """A list is stored as its elements, each followed by a comma."""
    return json.loads(b"[%s]" % stored[:-1] if stored.endswith(b",") else stored or b"null")


class Writer:
    """Each method serves the path of its name."""

    db: Any

    async def open(self) -> None:
        builder, settings = slate.DbBuilder(PATH, STORE), slate.Settings.default()
        for name, value in SETTINGS.items():
            settings.set(name, json.dumps(value))
        builder.with_settings(settings)
        builder.with_sst_block_size(slate.SstBlockSize.BLOCK1_KIB)
        if OPTIONS["appends"] == "merge":
            builder.with_merge_operator(Concatenate())
        self.db = await builder.build()

    async def txn(self, steps: list[Any], abort: bool = False, pause_ms: int = 0) -> Any:
        db, reads = self.db, []
        txn = await db.begin(slate.IsolationLevel.SERIALIZABLE_SNAPSHOT)
        for f, name, value in steps:
            key, encoded = name.encode(), json.dumps(value).encode()
            if f == "r":
                reads.append(decode(await get(txn, key)))
            elif f == "w":
                await (txn.delete(key) if value is None else txn.put(key, encoded))
            elif f == "add":
                await txn.put(key, b"%d" % (int(await get(txn, key) or 0) + value))
            elif OPTIONS["appends"] == "merge":
                await txn.merge(key, encoded + b",")
            else:
                await txn.put(key, await get(txn, key) + encoded + b",")
            await asyncio.sleep(pause_ms / 1000 / len(steps))
        if abort:
            return await txn.rollback()
        # Reads may see data that is not durable yet, or come from a fenced writer. A later write rules out both.
        write = await txn.commit() or await db.put(b"barrier", b"0")
        await write.await_durable()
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
        snapshot, descending = await self.db.snapshot(), OPTIONS["reads"] == "descending"
        rows, keys, problems = await scan(snapshot, order="DESCENDING" if descending else "ASCENDING"), [], []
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
                if head[1] == "/txn" and writer.db.status().close_reason:
                    status, result = 409, await asyncio.sleep(0.1, "closed")
                else:
                    status, result = 200, await getattr(writer, head[1][1:])(**arguments)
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
            while not writer.db.status().close_reason:
                await asyncio.sleep(0.2)
                if OPTIONS["wal"] == "off":
                    await writer.flush()
            await writer.close()
        except slate.Error as error:
            print("writer stopped:", repr(error))
        # Opening the database again fences any other writer, so let that one work first.
        await asyncio.sleep(2)


writer = Writer()
asyncio.run(main())
