"""Planted bugs of the journal, for the directed simulation tests and the combined workload."""

from collections.abc import Collection
from typing import Any

import pytest
from mutants.combined_mutants import LOST, REUSED, mutant

from minikafka.protocol.types import TopicPartition
from minikafka.server.log.directories.journal import Journal
from minikafka.server.log.partition_log import PartitionLog
from minikafka.server.replication.storage import inherited_journals


def void_rounds_before_flushing(patch: pytest.MonkeyPatch) -> None:
    """Make a checkpoint write its header before it flushes the segments."""
    checkpoint = Journal.checkpoint

    async def header_first(self: Journal, flush: Any, **options: Any) -> None:
        keys: set[TopicPartition] = set()

        async def postpone(named: Collection[TopicPartition]) -> None:
            keys.update(named)

        await checkpoint(self, postpone, **options)
        async with self._checkpointing:
            await flush(keys)

    patch.setattr(Journal, "checkpoint", header_first)


def write_no_entry_after_a_truncation(patch: pytest.MonkeyPatch) -> None:
    note_truncation = PartitionLog._note_truncation

    def forget_entries(self: PartitionLog) -> None:
        note_truncation(self)
        self.has_outdated_entries = False

    patch.setattr(PartitionLog, "_note_truncation", forget_entries)


def count_a_round_despite_a_shortage(patch: pytest.MonkeyPatch) -> None:
    write = Journal.write

    async def always_succeed(*arguments: Any) -> bool:
        await write(*arguments)
        return True

    patch.setattr(Journal, "write", always_succeed)


def trust_the_page_cache(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(inherited_journals, "drop_cached_tail", lambda *_: None)


MUTANTS = {
    "checkpoint voids the journal before it flushes": mutant(
        void_rounds_before_flushing,
        "writer, fsync, checkpoints, power in checkpoint",
        *LOST,
        REUSED,
        "has not flushed",
    ),
}
