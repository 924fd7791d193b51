"""Reads and writes an `*-offset-checkpoint` file, which stores one offset per partition."""

import logging
from collections.abc import Mapping

from minikafka.protocol.types import TopicPartition
from minikafka.runtime.disk import Disk
from minikafka.server.log.checkpoints import decode_offsets, offsets_template

_LOG = logging.getLogger("minikafka.log")


class OffsetCheckpoint:
    """An offset checkpoint file in a log directory.

    `offsets` holds the values that were last read or written, and `durable` holds the values that
    would survive a crash. A corrupt file is ignored. The broker then recovers or compacts more data
    than necessary, or starts with a lower high watermark or log start offset.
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
            _LOG.error("%s: ignoring this damaged checkpoint (%s)", self._path, fault)
        self.durable = dict(self.offsets)
        self._partitions: list[TopicPartition] = []
        self._template = offsets_template(self._partitions)

    async def write(self, offsets: Mapping[TopicPartition, int]) -> None:
        """Atomically replace the contents of the checkpoint file with `offsets`, and flush the
        file.
        """
        written = dict(offsets)
        self.offsets = dict(written)
        await self._disk.replace_atomically(self._path, self._encode(written))
        self.durable = written
        if written != self.offsets and written.keys() - self.offsets.keys():
            await self.write(self.offsets)  # `forget` was called during the write.

    def _encode(self, offsets: Mapping[TopicPartition, int]) -> bytes:
        """Encode the checkpoint file. The formatted partition names are reused if the partitions
        are unchanged.
        """
        if (partitions := list(offsets)) != self._partitions:
            self._partitions, self._template = partitions, offsets_template(partitions)
        return self._template % tuple(offsets.values())

    def exceeds(self, partition: TopicPartition, offset: int) -> bool:
        """Return whether the file holds, or is about to hold, a higher offset for `partition`."""
        return max(self.offsets.get(partition, 0), self.durable.get(partition, 0)) > offset

    async def lower(self, partition: TopicPartition, offset: int) -> None:
        """Lower the checkpointed offset of `partition` to `offset` if it is currently higher."""
        if self.exceeds(partition, offset):
            lowered = min(offset, self.offsets.get(partition, 0))
            await self.write(self.offsets | {partition: lowered})

    def lower_now(self, partition: TopicPartition, offset: int) -> None:
        """Do the same as `lower`, but block until the file is durable."""
        if self.exceeds(partition, offset):
            self.offsets[partition] = min(offset, self.offsets.get(partition, 0))
            self._write_now()

    def forget(self, partition: TopicPartition) -> None:
        """Drop a deleted partition's checkpoint entry from memory. The checkpoint file is updated
        by the next write.
        """
        self.offsets.pop(partition, None)

    def forget_now(self, partition: TopicPartition) -> None:
        """Drop a partition's checkpoint entry, and rewrite the checkpoint file immediately if it
        holds a nonzero offset for the partition.

        Call this before the partition is recreated.
        """
        self.forget(partition)
        if self.durable.get(partition, 0):
            self._write_now()

    def _write_now(self) -> None:
        self._disk.replace_atomically_now(self._path, self._encode(self.offsets))
        self.durable = dict(self.offsets)
