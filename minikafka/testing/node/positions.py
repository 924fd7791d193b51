"""Tracks the fetch positions of consumers, and rewinds them after a reset has replaced their log.

A consumer that ignores leader epochs, such as aiokafka's, would continue at its old offset and skip
the first records of the new log. To prevent that, the node answers the consumer's first Fetch with
OFFSET_OUT_OF_RANGE. It then answers the following ListOffsets with the offset at which the restored
log ends.
"""

from collections.abc import Collection, Iterable
from functools import partial
from typing import Any

from minikafka.protocol.apis import ApiKey
from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.runtime.unpatched import monotonic_s
from minikafka.server.network.client_connection import ClientConnection
from minikafka.server.replication.replica_manager import ReplicaManager
from minikafka.testing.ipc.shared_files import increment
from minikafka.testing.ipc.specs import Rewind
from minikafka.testing.node.call import Call, PartitionKey
from minikafka.testing.node.start_offsets import StartOffsets


class _Reader:
    """The state of one consumer connection: its fetch offsets, and the partitions for which it has
    sent ListOffsets.
    """

    def __init__(self, client_id: str) -> None:
        self.client_id = client_id
        self.offsets: dict[PartitionKey, int] = {}
        self.first_fetch_s: dict[PartitionKey, float] = {}
        self.looked_up: set[PartitionKey] = set()


class Positions:
    """Tracks the fetch positions of the consumers that are connected to one node."""

    def __init__(self, replicas: ReplicaManager, starts: StartOffsets) -> None:
        self._starts = starts
        self._replicas = replicas
        self._readers: dict[ClientConnection, _Reader] = {}
        self._rewinds: list[Rewind] = []
        self._refused: list[Rewind] = []

    def current(self) -> list[tuple[str, PartitionKey, int]]:
        """Return (client id, partition, offset) for each consumer's latest Fetch of each partition
        that this node leads.
        """
        return [(each.client_id, key, each.offsets[key]) for each, key in self._reading()]

    def first_fetches(self) -> list[tuple[str, PartitionKey, float]]:
        """Return (client id, partition, time of the first Fetch) for the entries of `current`."""
        return [(each.client_id, key, each.first_fetch_s[key]) for each, key in self._reading()]

    def _reading(self) -> list[tuple[_Reader, PartitionKey]]:
        self._forget_closed()
        readers = self._readers.values()
        return [(each, key) for each in readers for key in each.offsets if self._leads(key)]

    def rewind(self, rewinds: Iterable[Any], replaced: Collection[str]) -> None:
        """Register the consumers that must be moved back to an earlier offset because the test
        cluster was reset.

        Also forget the recorded fetch positions for the topics in `replaced`, which the reset has
        deleted or recreated.
        """
        self._rewinds, self._refused = [Rewind(*each) for each in rewinds], []
        for reader in self._readers.values():
            reader.looked_up.clear()
            reader.offsets = {p: at for p, at in reader.offsets.items() if p[0] not in replaced}

    def filter(self, call: Call) -> None:
        """Record the offsets in a consumer's Fetch request, or the partitions in its ListOffsets
        request.

        If a reset of the test cluster has replaced a log that the consumer was reading, reject the
        outdated fetch offset with OFFSET_OUT_OF_RANGE. The following ListOffsets response then
        gives the offset at which the restored log ends.
        """
        if call.key not in (ApiKey.FETCH, ApiKey.LIST_OFFSETS):
            return
        connection = call.exchange.connection
        if connection not in self._readers:
            self._forget_closed()
            self._readers[connection] = _Reader(call.client_id)
        if call.key == ApiKey.FETCH:
            self._fetch(call, self._readers[connection])
            return
        asked = {
            topic_partition
            for topic_partition, entry in call.partition_entries()
            if entry.timestamp < 0
        }
        self._readers[connection].looked_up |= asked
        rewound = [each.partition for each in self._refused if each.client == call.client_id]
        self._starts.look_up(call, rewound)
        if self._refused:
            call.edits.append(partial(self._answer_offsets, call.client_id, asked))

    def _fetch(self, call: Call, reader: _Reader) -> None:
        if any(each.client == call.client_id for each in self._rewinds):
            call.leave_fetch_session()
            if call.is_refused:
                return
        stale = {}
        for topic_partition, entry in call.partition_entries():
            if topic_partition not in reader.offsets:
                if not self._leads(topic_partition):
                    continue
                if self._is_stale(reader, topic_partition, entry.fetch_offset):
                    stale[topic_partition] = entry
                    continue
                reader.first_fetch_s[topic_partition] = monotonic_s()
                self._starts.begin(call, topic_partition, entry.fetch_offset)
            reader.offsets[topic_partition] = entry.fetch_offset
        if stale:
            call.refuse_partitions(stale, ErrorCode.OFFSET_OUT_OF_RANGE)

    def _is_stale(self, reader: _Reader, topic_partition: PartitionKey, offset: int) -> bool:
        """Return whether a consumer's first Fetch of a partition on a connection uses an offset
        that a reset of the test cluster has made invalid.

        An offset is invalid if it lies beyond the end of the restored log, in the range that the
        consumer could have reached in the old log. Only the consumer's first Fetch after the reset,
        on any node, can return True. The result is False if the consumer has already looked up the
        partition's offset with ListOffsets on this connection.
        """
        if topic_partition in reader.looked_up:
            return False
        for each in _rewinds_for(self._rewinds, reader.client_id, topic_partition):
            self._rewinds.remove(each)
            # Otherwise the consumer has already fetched from another node.
            if increment(each.counter) == 1:
                is_stale = max(each.lowest, each.offset + 1) <= offset <= each.highest
                if is_stale:
                    self._refused.append(each)
                return is_stale
        return False

    def _answer_offsets(
        self, client_id: str, asked: Collection[PartitionKey], response: Any
    ) -> None:
        for topic in response.topics:
            for partition in topic.partitions:
                topic_partition = (topic.name, partition.partition_index)
                waiting = _rewinds_for(self._refused, client_id, topic_partition)
                if waiting and topic_partition in asked and not partition.error_code:
                    self._refused.remove(waiting[0])
                    partition.offset = waiting[0].offset

    def _leads(self, topic_partition: PartitionKey) -> bool:
        try:
            return self._replicas.partition(topic_partition[0], topic_partition[1] or 0).is_leader
        except KafkaError:
            return False

    def _forget_closed(self) -> None:
        self._readers = {each: reader for each, reader in self._readers.items() if not each.closed}


def _rewinds_for(
    rewinds: Iterable[Rewind], client_id: str, topic_partition: PartitionKey
) -> list[Rewind]:
    return [
        each for each in rewinds if each.client == client_id and each.partition == topic_partition
    ]
