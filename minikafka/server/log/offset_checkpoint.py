"""One of the `*-offset-checkpoint` files of a log directory: an offset for each partition."""

import logging
from collections.abc import Mapping

from minikafka.protocol.types import TopicPartition
from minikafka.runtime.disk import Disk
from minikafka.server.log.checkpoints import decode_offsets, offsets_template

_LOG = logging.getLogger("minikafka.log")


class OffsetCheckpoint:
    """`offsets` are those in the file, as it was read or as it was written last; `durable` those
    that a crash leaves.

    Each of these files can be done without: without a damaged one more is recovered or compacted,
    and less is known to be committed or deleted.
    """

    def __init__(self, disk: Disk, directory: str, name: str) -> None:
        self._disk = disk
        self._path = f"{directory}/{name}"
        self.offsets: dict[TopicPartition, int] = {}
        try:
            self.offsets = decode_offsets(disk.read_bytes(self._path))
        except FileNotFoundError:
            pass
        except ValueError as fault:
            _LOG.error("%s: damaged (%s), going on without it", self._path, fault)
        self.durable = dict(self.offsets)
        self._partitions: list[TopicPartition] = []
        self._template = offsets_template(self._partitions)

    async def write(self, offsets: Mapping[TopicPartition, int]) -> None:
        """Put these into the file, durably."""
        written = dict(offsets)
        self.offsets = dict(written)
        await self._disk.replace_atomically(self._path, self._encode(written))
        self.durable = written
        if written != self.offsets and written.keys() - self.offsets.keys():
            await self.write(self.offsets)  # `forget` came meanwhile

    def _encode(self, offsets: Mapping[TopicPartition, int]) -> bytes:
        """The names are most of the work, and mostly those of the last time."""
        if (partitions := list(offsets)) != self._partitions:
            self._partitions, self._template = partitions, offsets_template(partitions)
        return self._template % tuple(offsets.values())

    def exceeds(self, partition: TopicPartition, offset: int) -> bool:
        """Whether the file names a higher offset for a partition."""
        return self.offsets.get(partition, 0) > offset

    async def lower(self, partition: TopicPartition, offset: int) -> None:
        """Write the file with this offset for a partition if it has a higher one."""
        if self.exceeds(partition, offset):
            await self.write(self.offsets | {partition: offset})

    def forget(self, partition: TopicPartition) -> None:
        """The log of this partition is gone: what was said of it is void."""
        self.offsets.pop(partition, None)

    def forget_now(self, partition: TopicPartition) -> None:
        """The same, also after a crash: a new log of that name is to be made."""
        self.forget(partition)
        if self.durable.get(partition, 0):
            self._disk.replace_atomically_now(self._path, self._encode(self.offsets))
            self.durable = dict(self.offsets)
