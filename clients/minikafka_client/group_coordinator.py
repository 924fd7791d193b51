"""A group's coordinator as one client sees it: the member's identity, and committed offsets."""

from __future__ import annotations

import asyncio
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from functools import partial
from typing import Final, NamedTuple
from uuid import UUID

from minikafka.protocol.messages.offset_commit import (
    OffsetCommitRequest,
    OffsetCommitRequestPartition,
    OffsetCommitRequestTopic,
    OffsetCommitResponse,
)
from minikafka.protocol.messages.offset_fetch import (
    OffsetFetchRequest,
    OffsetFetchRequestGroup,
    OffsetFetchRequestTopic,
    OffsetFetchRequestTopics,
    OffsetFetchResponse,
)
from minikafka.protocol.types import ZERO_UUID
from minikafka_client.cluster import Cluster
from minikafka_client.coordinator import Coordinator, CoordinatorType
from minikafka_client.errors import BrokerError, ClientError
from minikafka_client.fetched import TopicPartition, by_topic, describe
from minikafka_client.offsets import raise_worst

_NAMES_AT_MOST: Final = 9
"""Later versions of OffsetCommit and OffsetFetch name topics by id."""
_IDS_AT_MOST: Final = 10


class GroupMetadata(NamedTuple):
    """A member's identity, by which a transaction's offsets are fenced (KIP-447)."""

    group_id: str
    generation_id: int
    """Under KIP-848 the member epoch; -1 for a consumer that is no member."""
    member_id: str
    group_instance_id: str | None


class OffsetAndEpoch(NamedTuple):
    """An offset to commit, and the leader epoch of the record before it (-1: unknown)."""

    offset: int
    leader_epoch: int = -1


Failures = dict[TopicPartition, ClientError]


class GroupCoordinator(Coordinator):
    """The coordinator of one group, and this client's place in that group."""

    def __init__(self, cluster: Cluster, group_id: str) -> None:
        super().__init__(cluster, group_id, CoordinatorType.GROUP)
        self.group_id = group_id
        self.member_id = ""
        self.instance_id: str | None = None
        self.generation = -1
        self._joined = asyncio.Event()
        self._joined.set()

    @property
    def member(self) -> GroupMetadata:
        """In whose name offsets are committed."""
        return GroupMetadata(self.group_id, self.generation, self.member_id, self.instance_id)

    @property
    def is_joining(self) -> bool:
        """Whether JoinGroup or SyncGroup is under way, so that `generation` is about to change."""
        return not self._joined.is_set()

    def is_in_generation(self, generation: int) -> bool:
        """Whether a response to a request of this generation still says something."""
        return self.generation == generation and not self.is_joining

    @contextmanager
    def joining(self) -> Iterator[None]:
        """Encloses JoinGroup and SyncGroup."""
        self._joined.clear()
        try:
            yield
        except asyncio.CancelledError:
            self.disconnect()  # later requests would wait behind the response that nobody wants
            raise
        finally:
            self._joined.set()

    async def until_joined(self) -> None:
        """Wait while `is_joining`."""
        while self.is_joining:
            await self._joined.wait()

    async def commit(
        self,
        offsets: Mapping[TopicPartition, int],
        epochs: Mapping[TopicPartition, int],
        deadline: float,
    ) -> None:
        """Store offsets, with leader epochs where given, retrying. Raises BrokerError, Timeout."""
        wanted = {
            TopicPartition(*place): OffsetAndEpoch(offset, epochs.get(place, -1))
            for place, offset in offsets.items()
        }

        async def attempt() -> None:
            raise_worst((await self.commit_offsets(wanted, {}, deadline)).values())

        await self._cluster.retry(attempt, deadline)

    async def committed(
        self, places: list[TopicPartition] | None, deadline: float, *, require_stable: bool = True
    ) -> dict[TopicPartition, int]:
        """The offsets that the group has (None: all), retrying. Raises BrokerError, Timeout."""

        async def attempt() -> dict[TopicPartition, int]:
            offsets, failures = await self.fetch_offsets(places, deadline, stable=require_stable)
            raise_worst(failures.values())
            return offsets

        return await self._cluster.retry(attempt, deadline)

    async def commit_offsets(
        self,
        offsets: Mapping[TopicPartition, OffsetAndEpoch],
        topic_ids: Mapping[str, UUID | None],
        deadline: float,
    ) -> Failures:
        """One OffsetCommit; returns the partitions that failed. Raises as `ask`.

        With all topic ids given, Kafka 4.2 and later refuses offsets of a former topic of the name.
        """
        topics: dict[str, OffsetCommitRequestTopic] = {}
        for (name, index), (offset, epoch) in offsets.items():
            if name not in topics:
                topic_id = topic_ids.get(name) or ZERO_UUID
                topics[name] = OffsetCommitRequestTopic(name=name, topic_id=topic_id)
            partition = OffsetCommitRequestPartition(
                partition_index=index,
                committed_offset=offset,
                committed_leader_epoch=epoch,
                committed_metadata="",
            )
            topics[name].partitions.append(partition)
        request = OffsetCommitRequest(
            group_id=self.group_id,
            generation_id_or_member_epoch=self.generation,
            member_id=self.member_id,
            group_instance_id=self.instance_id,
            topics=list(topics.values()),
        )
        names = {topic.topic_id: name for name, topic in topics.items()}
        at_most = _NAMES_AT_MOST if ZERO_UUID in names else _IDS_AT_MOST
        answer = await self.ask(request, OffsetCommitResponse, deadline, at_most)
        failures: Failures = {}
        for topic in answer.topics:
            for each in topic.partitions:
                if each.error_code:
                    place = TopicPartition(
                        topic.name or names[topic.topic_id], each.partition_index
                    )
                    failures[place] = self._failure(each.error_code, place)
        return failures

    async def fetch_offsets(
        self, places: list[TopicPartition] | None, deadline: float, *, stable: bool = True
    ) -> tuple[dict[TopicPartition, int], Failures]:
        """One OffsetFetch; if `stable`, an offset in an open transaction fails. Raises as `ask`."""
        request = partial(_offset_fetch, self.group_id, places, stable)
        answer = await self.ask(request, OffsetFetchResponse, deadline, _NAMES_AT_MOST)
        group = answer.groups[0] if answer.groups else answer
        self.check(group.error_code)
        offsets = {}
        failures: Failures = {}
        for topic in group.topics:
            for each in topic.partitions:
                place = TopicPartition(topic.name, each.partition_index)
                if each.error_code:
                    failures[place] = self._failure(each.error_code, place)
                elif each.committed_offset >= 0:
                    offsets[place] = each.committed_offset
                    self._cluster.note_leader_epoch(*place, each.committed_leader_epoch)
        return offsets, failures

    def _failure(self, code: int, place: TopicPartition) -> BrokerError:
        self.forget_if_moved(code)
        return BrokerError(code, f"group {self.group_id}, {describe([place])}")


def _offset_fetch(
    group_id: str, places: list[TopicPartition] | None, stable: bool, version: int
) -> OffsetFetchRequest:
    """Version 7 brought stable offsets (KIP-447), version 8 a list of groups (KIP-709)."""
    asked = by_topic(places or ()).items()
    if version < 8:
        plain = [OffsetFetchRequestTopic(name=name, partition_indexes=each) for name, each in asked]
        return OffsetFetchRequest(
            group_id=group_id,
            topics=None if places is None else plain,
            require_stable=stable and version == 7,
        )
    topics = [OffsetFetchRequestTopics(name=name, partition_indexes=each) for name, each in asked]
    group = OffsetFetchRequestGroup(group_id=group_id, topics=None if places is None else topics)
    return OffsetFetchRequest(groups=[group], require_stable=stable)
