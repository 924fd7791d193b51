"""Test kit commands that read a node's partition logs, save them, and refill them
from a snapshot.
"""

from collections.abc import Iterator, Mapping
from typing import Any, Final

from minikafka.protocol.topic_names import INTERNAL_TOPICS
from minikafka.protocol.types import TopicPartition
from minikafka.records.batch import walk
from minikafka.records.limits import CONSUMER_LIMITS
from minikafka.records.record import Record, decode_batch
from minikafka.server.broker_services.node_services import BrokerServices
from minikafka.server.log.partition_log import PartitionLog
from minikafka.server.replication.partition import Partition
from minikafka.testing.errors import NotReadyError
from minikafka.testing.ipc.control import READ_BYTES, new_unpacker, pack
from minikafka.testing.ipc.specs import LogState

_CHUNK_BYTES: Final = 1 << 20


class Logs:
    """The test kit commands for this node's partition logs.

    Reading a partition that this node does not lead raises KafkaError.
    """

    def __init__(self, services: BrokerServices) -> None:
        self._services = services
        self._to_fill: dict[TopicPartition, tuple[str, LogState]] = {}
        services.replicas.on_started.append(self._fill)

    def read(self, topic: str, index: int, committed: bool) -> list[Record]:
        """Return all records that a consumer would read from a partition. If `committed` is true,
        use the isolation level `read_committed`.
        """
        return list(_records(self._leader(topic, index), 0, committed))

    def count_from(self, topic: str, index: int, offset: int) -> int:
        """Return the number of a partition's committed records at or after `offset`."""
        partition = self._leader(topic, index)
        offset = min(offset, partition.log.log_end_offset)  # The topic may have been recreated.
        return sum(1 for _ in _records(partition, offset, True))

    def next_record(self, topic: str, index: int, offset: int) -> int | None:
        """Return the offset of a partition's first committed record at or after `offset`, or None
        if there is no such record.

        An offset beyond the end of the log is wrong or dates from before a reset of the test
        cluster, so the search then starts at the beginning.
        """
        partition = self._leader(topic, index)
        if offset > partition.log.log_end_offset:
            offset = 0
        return next((record.offset for record in _records(partition, offset, True)), None)

    def end_offset(self, topic: str, index: int) -> int:
        return self._leader(topic, index).log.log_end_offset

    def awaits_marker(self, topic: str, index: int) -> bool:
        """Return whether a transaction hides records of a partition from `read_committed`."""
        partition = self._leader(topic, index)
        return partition.log.last_stable_offset(partition.high_watermark) < partition.high_watermark

    def has_written(self, topic: str) -> bool:
        """Return whether a replica of the topic on this node has ever contained a record."""
        return any(p.topic == topic and p.log.log_end_offset for p in self._services.replicas)

    def states(self) -> dict[TopicPartition, LogState]:
        """Return a fingerprint (start offset, end offset, size and last leader epoch) of each
        partition log that this node leads, except those of internal topics.
        """
        return {(p.topic, p.index): _state(p.log) for p in self._led()}

    def save(self, directory: str) -> dict[TopicPartition, LogState]:
        """Copy the record batches of the non-internal partitions that this node leads into
        `directory`.

        Return a fingerprint (start offset, end offset, size and last leader epoch) of each copied
        log.
        """
        for each in self._led():
            with open(_saved_path(directory, each), "wb") as file:
                file.writelines(map(pack, _chunks(each.log, 0, each.log.log_end_offset)))
        return self.states()

    def fill_when_created(self, directory: str, logs: Mapping[TopicPartition, Any]) -> None:
        """Arrange for each partition in `logs` to be filled with the record batches that a snapshot
        saved in `directory`, as soon as this node creates a replica of the partition.
        """
        self._to_fill = {key: (directory, LogState(*state)) for key, state in logs.items()}

    def require_replaced(self) -> None:
        """Raise NotReadyError while a crash could bring back the records of a replaced log.

        A restored topic keeps its id, so the journal's old entries fit it until a new one follows.
        """
        if self._services.replicas.has_queued_logs:
            raise NotReadyError("some of the restored logs have not been created yet")
        for each in self._services.replicas:
            if each.log.has_outdated_entries:
                raise NotReadyError(f"the journal still has the former records of {each.name}")

    def _fill(self, partition: Partition) -> None:
        if (partition.topic, partition.index) not in self._to_fill:
            return
        directory, state = self._to_fill.pop((partition.topic, partition.index))
        if not state.end_offset:
            return
        log, wall_ms = partition.log, self._services.wall_clock.now_ms()
        log.truncate_fully_and_start_at(0)
        with open(_saved_path(directory, partition), "rb") as file:
            unpacker = new_unpacker()
            while data := file.read(READ_BYTES):
                unpacker.feed(data)
                for chunk in unpacker:
                    log.append_replicated(chunk, wall_ms)
        if not log.log_end_offset:
            log.truncate_fully_and_start_at(state.end_offset)
        log.advance_log_start(state.start_offset)
        # Surviving producers are ahead of the saved sequence numbers. A producer that the log does
        # not know may start at any sequence number.
        log.producers.clear()
        if partition.is_leader:
            log.assign_leader_epoch(partition.leader_epoch)
        partition.high_watermark = log.log_end_offset

    def _leader(self, topic: str, index: int) -> Partition:
        partition = self._services.replicas.leader(topic, index)
        is_behind = partition.high_watermark < partition.log.leader_epochs.latest_start
        if is_behind and len(partition.isr) >= partition.effective_min_isr:
            raise NotReadyError(f"the new leader of {topic}-{index} has no high watermark yet")
        return partition

    def _led(self) -> list[Partition]:
        replicas = self._services.replicas
        return [p for p in replicas if p.is_leader and p.topic not in INTERNAL_TOPICS]


def _saved_path(directory: str, partition: Partition) -> str:
    """Return the path of the file in `directory` in which a partition's log is saved.

    The file name uses the topic's id, because some topic names are not valid on every file system.
    """
    return f"{directory}/{partition.topic_id.hex}-{partition.index}"


def _state(log: PartitionLog) -> LogState:
    end = log.log_end_offset
    epoch = max((epoch for epoch, start in log.leader_epochs.entries() if start < end), default=-1)
    return LogState(log.log_start_offset, end, log.size_bytes, epoch)


def _chunks(log: PartitionLog, offset: int, end_offset: int) -> Iterator[memoryview]:
    """Yield the data of a partition log between two offsets, in chunks that contain only complete
    record batches.
    """
    offset = max(offset, log.log_start_offset)
    while True:
        region = log.read(offset, _CHUNK_BYTES, max_offset=end_offset, min_one_batch=True).region
        if region is None:
            return
        try:
            data = memoryview(region.read(0, region.size))
        finally:
            region.release()
        *_, (position, last) = walk(data)
        yield data[: position + last.size_bytes]
        offset = last.next_offset


def _records(partition: Partition, offset: int, committed: bool) -> Iterator[Record]:
    log, end = partition.log, partition.high_watermark
    offset = max(offset, log.log_start_offset)
    if committed:
        end = log.last_stable_offset(end)
    aborted = log.reader.aborted_transactions(offset, end) if committed else []
    for chunk in _chunks(log, offset, end):
        for position, header in walk(chunk):
            is_aborted = header.is_transactional and any(
                each.producer_id == header.producer_id
                and each.first_offset <= header.base_offset <= each.last_offset
                for each in aborted
            )
            if not (header.is_control or is_aborted):
                records = decode_batch(
                    chunk[position : position + header.size_bytes], CONSUMER_LIMITS
                )
                yield from (record for record in records if record.offset >= offset)
