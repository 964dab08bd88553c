"""Serves a Lance table; see host.py."""

import random
from datetime import timedelta
from typing import Any

import lance
import pyarrow as pa
from host import FOLDER, OPTIONS, RETENTION_SECONDS, Table, key_in, serve

SESSION = lance.Session()
STORAGE = {"local_fsync": "true"}  # nothing is synced by default


class Lance(Table):
    MAINTENANCE = ("compact", "index", "optimize_indices", "cleanup")

    def __init__(self) -> None:
        self.dataset = lance.dataset(FOLDER, session=SESSION, storage_options=STORAGE)

    @staticmethod
    def create(data: pa.Table) -> None:
        # The request may be repeated, so it must not overwrite.
        try:
            Lance()
        except ValueError:
            is_stable = OPTIONS["row_ids"] == "stable"
            lance.write_dataset(data, FOLDER, storage_options=STORAGE, enable_stable_row_ids=is_stable)

    @staticmethod
    def is_conflict(error: Exception) -> bool:
        return any(text in str(error) for text in ["Retryable commit conflict", "Too many concurrent writers"])

    def select(self, condition: str | None) -> list[dict[str, Any]]:
        return self.dataset.to_table(filter=condition).to_pylist()

    def insert(self, data: pa.Table) -> None:
        self.dataset.insert(data)

    def update(self, data: pa.Table) -> None:
        # A retry would apply the change to a newer version than the transaction has read.
        row = data.to_pylist()[0]
        if len(data) == 1 and random.random() < 0.3:
            self.dataset.update({"v": f"'{row['v']}'", "tag": str(row["tag"])}, key_in([row["k"]]), conflict_retries=0)
            return
        if OPTIONS["updates"] == "columns" and random.random() < 0.7:
            data = data.drop_columns("part")
        self.dataset.merge_insert("k").when_matched_update_all().conflict_retries(0).execute(data)

    def delete(self, condition: str) -> None:
        self.dataset.delete(condition)

    def compact(self) -> None:
        self.dataset.optimize.compact_files(
            target_rows_per_fragment=random.choice([8, 1000]), defer_index_remap=OPTIONS["row_ids"] == "deferred"
        )

    def index(self) -> None:
        self.dataset.create_scalar_index(*random.choice([("k", "BTREE"), ("tag", OPTIONS["tag_index"])]), replace=True)

    def optimize_indices(self) -> None:
        self.dataset.optimize.optimize_indices()

    def cleanup(self) -> None:
        self.dataset.cleanup_old_versions(timedelta(seconds=RETENTION_SECONDS))

    def integrity(self) -> list[str]:
        self.dataset.validate()
        return super().integrity()


serve(Lance, lance.__version__)
