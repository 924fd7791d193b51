"""Tracks which offsets `minikafka consume` may commit for a group, and commits them."""

from __future__ import annotations

import asyncio
from collections.abc import Collection, Iterable, Mapping
from typing import Final

from minikafka.cli.terminal.output import print_message
from minikafka_client import BrokerError, Consumer, NotConnected, Timeout, TopicPartition

_START_TIMEOUT_MS: Final = 5_000


class Commits:
    """Tracks how far `minikafka consume` has printed each partition, so that the command commits
    no offset beyond a record that it has not printed.

    As in the SDK's `Consumer.commit`, every assigned partition counts, even if nothing was read
    from it. Otherwise the next run would start at a later end of the log, and skip records.

    `_written` holds the offsets up to which records were written to stdout's buffer. `_flushed`
    holds the offsets up to which that buffer was flushed. `_held` holds the partitions in which the
    consumer has returned a record that was not printed. The offsets of those partitions stop
    advancing, because a later commit would skip the unprinted record.
    """

    def __init__(self, consumer: Consumer, *, is_enabled: bool) -> None:
        self.is_enabled = is_enabled
        self._consumer = consumer
        self._written: dict[TopicPartition, int] = {}
        self._flushed: dict[TopicPartition, int] = {}
        self._committed: dict[TopicPartition, int] = {}
        self._held: set[TopicPartition] = set()
        self._tracked: set[TopicPartition] = set()
        """The partitions whose position may be committed."""

    async def resume(
        self, assigned: Collection[TopicPartition], logs: Mapping[TopicPartition, range]
    ) -> None:
        """Start tracking newly assigned partitions. `logs` maps each available partition to the
        range of offsets in its log.

        If a committed offset is outside that range, the consumer resets its position. The new
        position is not committed until a record has been printed, so that the loss stays visible.
        """
        if not self.is_enabled or not assigned:
            return
        committed = await self._consumer.committed(assigned)
        self._committed |= committed
        for each in assigned:
            log = logs.get(each)
            if each not in committed or (
                log is not None and log.start <= committed[each] <= log.stop
            ):
                self._tracked.add(each)
        # The command may exit before it has fetched from every partition.
        new = [each for each in assigned if each in logs and each not in committed]
        await asyncio.gather(*map(self._note_start, new))

    async def _note_start(self, topic_partition: TopicPartition) -> None:
        try:
            start = await self._consumer.position(topic_partition, _START_TIMEOUT_MS)
        except (NotConnected, Timeout, BrokerError) as error:
            print_message(f"minikafka consume: could not find a start offset yet: {error}")
        else:
            self._flushed.setdefault(topic_partition, start)

    def advance(self, topic_partition: TopicPartition, offset: int) -> None:
        """Record that all of a partition's records before `offset` have been written to stdout."""
        if topic_partition not in self._held:
            self._tracked.add(topic_partition)
            self._written[topic_partition] = offset

    def hold(self, topic_partition: TopicPartition, offset: int) -> None:
        """Record that the record at `offset` was fetched but not printed, so that no later offset
        is committed for its partition.
        """
        if topic_partition in self._tracked:
            self.advance(topic_partition, offset)
        self._held.add(topic_partition)

    async def pass_markers(self) -> None:
        """Make the next commit skip the transaction markers and aborted records that the consumer
        has already read past.

        Call this method only after processing every batch that the consumer has returned.
        """
        consumer = self._consumer
        for topic_partition in consumer.assignment if self.is_enabled else ():
            # The position is known without a request once the partition has been fetched.
            if topic_partition in self._tracked and consumer.lag(topic_partition) is not None:
                self.advance(topic_partition, await consumer.position(topic_partition))

    def mark_flushed(self) -> None:
        self._flushed |= self._written

    async def commit(self) -> None:
        """Commit the offsets of the records that have been flushed to stdout. If the commit fails,
        print a warning.
        """
        new = {
            topic_partition: offset
            for topic_partition, offset in self._flushed.items()
            if self._committed.get(topic_partition) != offset
        }
        if not new or not self.is_enabled:
            return
        try:
            await self._consumer.commit(new)
        except (NotConnected, Timeout, BrokerError) as error:
            print_message(f"minikafka consume: could not commit offsets: {error}")
        else:
            self._committed |= new

    def forget(self, topic_partitions: Iterable[TopicPartition]) -> None:
        for topic_partition in topic_partitions:
            self._held.discard(topic_partition)
            self._tracked.discard(topic_partition)
            for table in (self._written, self._flushed, self._committed):
                table.pop(topic_partition, None)
