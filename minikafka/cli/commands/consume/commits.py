"""Tracks which offsets `minikafka consume` may commit for a group, and commits them."""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from minikafka.cli.terminal.output import print_message
from minikafka_client import BrokerError, Consumer, NotConnected, Timeout, TopicPartition


class Commits:
    """Tracks how far `minikafka consume` has printed each partition, so that the command commits
    only the offsets of printed records.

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

    async def resume(self, logs: Mapping[TopicPartition, range]) -> None:
        """Load the group's committed offsets as the starting point. `logs` maps each partition to
        the range of offsets in its log.

        A committed offset outside that range is ignored. The consumer then resets its position to
        the start or the end of the log, and the new position must not be committed until a record
        has been printed.
        """
        if self.is_enabled and logs:
            for topic_partition, offset in (await self._consumer.committed(logs)).items():
                if logs[topic_partition].start <= offset <= logs[topic_partition].stop:
                    self._written[topic_partition] = self._committed[topic_partition] = offset

    def advance(self, topic_partition: TopicPartition, offset: int) -> None:
        """Record that all of a partition's records before `offset` have been written to stdout."""
        if topic_partition not in self._held:
            self._written[topic_partition] = offset

    def hold(self, topic_partition: TopicPartition, offset: int) -> None:
        """Record that the record at `offset` was fetched but not printed, so that no later offset
        is committed for its partition.
        """
        if topic_partition in self._written:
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
            if topic_partition in self._written and consumer.lag(topic_partition) is not None:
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
            for table in (self._written, self._flushed, self._committed):
                table.pop(topic_partition, None)
