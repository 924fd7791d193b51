"""Tracks which offsets `minikafka consume` may commit for a group, and commits them."""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from minikafka.cli.terminal.output import print_message
from minikafka_client import BrokerError, Consumer, NotConnected, Timeout, TopicPartition


class Commits:
    """The offsets up to which a command has printed the records of its partitions.

    `_written` holds the offsets up to which records were written to stdout's buffer, and `_flushed`
    those up to which they have left the process. `_held` holds the partitions in which the consumer
    has returned a record that was not printed. Their offsets never advance again.
    """

    def __init__(self, consumer: Consumer, *, is_enabled: bool) -> None:
        self.is_enabled = is_enabled
        self._consumer = consumer
        self._written: dict[TopicPartition, int] = {}
        self._flushed: dict[TopicPartition, int] = {}
        self._committed: dict[TopicPartition, int] = {}
        self._held: set[TopicPartition] = set()

    async def resume(self, logs: Mapping[TopicPartition, range]) -> None:
        """Start from the group's committed offsets in the partitions of `logs`.

        An offset outside the log is left out. The consumer replaces it with the start or the end of
        the log, and the group must not move there unless a record is printed.
        """
        if self.is_enabled and logs:
            for topic_partition, offset in (await self._consumer.committed(logs)).items():
                if logs[topic_partition].start <= offset <= logs[topic_partition].stop:
                    self._written[topic_partition] = self._committed[topic_partition] = offset

    def advance(self, topic_partition: TopicPartition, offset: int) -> None:
        """Note that every record of a partition before `offset` was written."""
        if topic_partition not in self._held:
            self._written[topic_partition] = offset

    def hold(self, topic_partition: TopicPartition, offset: int) -> None:
        """Note that the record at `offset` is the first of its partition that is not printed."""
        if topic_partition in self._written:
            self.advance(topic_partition, offset)
        self._held.add(topic_partition)

    async def pass_markers(self) -> None:
        """Advance past the transaction markers and aborted records that the consumer has skipped.

        Call this method only when every batch that the consumer has returned was handled.
        """
        consumer = self._consumer
        for topic_partition in consumer.assignment if self.is_enabled else ():
            # The position is known without a request once the partition has been fetched.
            if topic_partition in self._written and consumer.lag(topic_partition) is not None:
                self.advance(topic_partition, await consumer.position(topic_partition))

    def mark_flushed(self) -> None:
        self._flushed |= self._written

    async def commit(self) -> None:
        """Commit the offsets of the flushed records. If the commit fails, print a warning."""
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
