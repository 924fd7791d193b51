"""Tracks the fetch positions of consumers, and rewinds them after a reset has replaced their log.

A consumer that ignores leader epochs, such as aiokafka's, would continue at its old offset and skip
the first records of the new log. To prevent that, the node answers the consumer's first Fetch with
OFFSET_OUT_OF_RANGE. It then answers the following ListOffsets with the offset at which the restored
log ends.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable
from functools import partial
from typing import Any

from minikafka.protocol.apis import ApiKey
from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.server.network.client_connection import ClientConnection
from minikafka.server.replication.replica_manager import ReplicaManager
from minikafka.testing.ipc.shared_files import increment
from minikafka.testing.ipc.specs import Rewind
from minikafka.testing.node.call import Call, Place


class _Reader:
    """The fetch offsets of one connection, and the partitions for which it has sent ListOffsets."""

    def __init__(self, client_id: str) -> None:
        self.client_id = client_id
        self.offsets: dict[Place, int] = {}
        self.looked_up: set[Place] = set()


class Positions:
    """Tracks the fetch positions of the consumers that are connected to one node."""

    def __init__(self, replicas: ReplicaManager) -> None:
        self._replicas = replicas
        self._readers: dict[ClientConnection, _Reader] = {}
        self._rewinds: list[Rewind] = []
        self._refused: list[Rewind] = []

    def current(self) -> list[tuple[str, Place, int]]:
        """Return (client id, partition, offset) for each consumer's last Fetch of a partition led
        here.
        """
        self._forget_closed()
        return [
            (reader.client_id, place, offset)
            for reader in self._readers.values()
            for place, offset in reader.offsets.items()
            if self._leads(place)
        ]

    def rewind(self, rewinds: Iterable[Any], replaced: Collection[str]) -> None:
        """Register the consumers to rewind, and discard the positions in the `replaced` topics."""
        self._rewinds, self._refused = [Rewind(*each) for each in rewinds], []
        for reader in self._readers.values():
            reader.looked_up.clear()
            reader.offsets = {p: at for p, at in reader.offsets.items() if p[0] not in replaced}

    def filter(self, call: Call) -> None:
        """Record the offsets in Fetch and ListOffsets requests, and apply pending
        rewinds to them.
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
        asked = {place for place, entry in call.places() if entry.timestamp < 0}
        self._readers[connection].looked_up |= asked
        if self._refused:
            call.edits.append(partial(self._answer_offsets, call.client_id, asked))

    def _fetch(self, call: Call, reader: _Reader) -> None:
        if any(each.client == call.client_id for each in self._rewinds):
            call.leave_fetch_session()
            if call.is_refused:
                return
        stale = {}
        for place, entry in call.places():
            if place not in reader.offsets and not self._leads(place):
                continue
            if place not in reader.offsets and self._is_stale(reader, place, entry.fetch_offset):
                stale[place] = entry
            else:
                reader.offsets[place] = entry.fetch_offset
        if stale:
            call.refuse_places(stale, ErrorCode.OFFSET_OUT_OF_RANGE)

    def _is_stale(self, reader: _Reader, place: Place, offset: int) -> bool:
        """Return whether a consumer's first Fetch of a partition uses an offset from before the
        reset.

        The check uses up one pending rewind for the consumer's client id.
        """
        if place in reader.looked_up:
            return False
        for each in _of(self._rewinds, reader.client_id, place):
            self._rewinds.remove(each)
            # Otherwise the consumer has already fetched from another node.
            if increment(each.counter) == 1:
                is_stale = max(each.lowest, each.offset + 1) <= offset <= each.highest
                if is_stale:
                    self._refused.append(each)
                return is_stale
        return False

    def _answer_offsets(self, client_id: str, asked: Collection[Place], response: Any) -> None:
        for topic in response.topics:
            for partition in topic.partitions:
                place = (topic.name, partition.partition_index)
                waiting = _of(self._refused, client_id, place)
                if waiting and place in asked and not partition.error_code:
                    self._refused.remove(waiting[0])
                    partition.offset = waiting[0].offset

    def _leads(self, place: Place) -> bool:
        try:
            return self._replicas.partition(place[0], place[1] or 0).is_leader
        except KafkaError:
            return False

    def _forget_closed(self) -> None:
        self._readers = {each: reader for each, reader in self._readers.items() if not each.closed}


def _of(rewinds: Iterable[Rewind], client_id: str, place: Place) -> list[Rewind]:
    return [each for each in rewinds if each.client == client_id and each.partition == place]
