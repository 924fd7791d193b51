"""The state of one shard of the group coordinator: its groups, their offsets, their deadlines."""

from __future__ import annotations

from base64 import urlsafe_b64encode
from typing import TYPE_CHECKING
from uuid import UUID

from minikafka.coordinators.group.classic.group import ClassicGroup
from minikafka.coordinators.group.offsets.pending import PendingOffsets
from minikafka.coordinators.group.subscribed_metadata import TopicsView
from minikafka.coordinators.timer import CoordinatorTimer
from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.protocol.primitives import MAX_STRING_BYTES
from minikafka.settings.group_configs import GroupConfigs

if TYPE_CHECKING:
    from random import Random

    from minikafka.coordinators.group.classic.member import Member
    from minikafka.coordinators.group.consumer.group import ConsumerGroup
    from minikafka.coordinators.group.consumer.member import ConsumerMember
    from minikafka.coordinators.group.consumer.pattern_search import PatternSearch
    from minikafka.metadata.image import MetadataImage
    from minikafka.protocol.records.group.offset_commit_value import OffsetCommitValue
    from minikafka.settings.broker import BrokerSettings

Offsets = dict[str, "dict[int, OffsetCommitValue]"]
"""Committed offsets of a group, by topic and partition."""

PATTERNS = "patterns"
"""The search for the topics that a consumer group's patterns stand for goes on then."""
SESSION = "session"
JOIN = "join"
SYNC = "sync"
REBALANCE = "rebalance"
"""A member of a consumer group must give partitions up, or join again, by then."""


class GroupsState:
    """Owned by one `GroupCoordinatorShard`; replay and the rebalance change it.

    A group is in `groups` or in `consumer_groups`. Its offsets are kept in the same way for both.
    """

    __slots__ = (
        "checked_topics",
        "configs",
        "consumer_groups",
        "groups",
        "offsets",
        "pending_offsets",
        "random",
        "searches",
        "settings",
        "timer",
        "topic_ids",
        "topics",
    )

    def __init__(self, settings: BrokerSettings, random: Random, image: MetadataImage) -> None:
        self.settings = settings
        self.random = random
        self.configs = GroupConfigs(settings, image)
        self.topics = TopicsView(image)
        self.checked_topics: dict[str, int] = {}
        """The version of `topics` with which a consumer group was last found unchanged."""
        self.searches: dict[str, PatternSearch] = {}
        """The last search for topics, also one that goes on, by consumer group."""
        self.groups: dict[str, ClassicGroup] = {}
        self.consumer_groups: dict[str, ConsumerGroup] = {}
        self.offsets: dict[str, Offsets] = {}
        self.topic_ids: dict[UUID, UUID] = {}
        """The ids of topics with offsets, each by itself."""
        self.pending_offsets = PendingOffsets()
        self.timer = CoordinatorTimer()

    def group(self, group_id: str) -> ClassicGroup:
        """The group. Raises KafkaError 25: nobody can be a member of a group that is not there."""
        group = self.groups.get(group_id)
        if group is None:
            raise KafkaError(ErrorCode.UNKNOWN_MEMBER_ID)
        return group

    def new_member_id(self, prefix: str) -> str:
        """`prefix` is the client id, or the instance id of a static member.

        Raises KafkaError -1, as Kafka does, when neither a response nor a record could hold it.
        """
        member_id = f"{prefix}-{UUID(int=self.random.getrandbits(128), version=4)}"
        if len(member_id.encode()) > MAX_STRING_BYTES:
            raise KafkaError(ErrorCode.UNKNOWN_SERVER_ERROR)
        return member_id

    def new_uuid(self) -> str:
        """An id in the form that Kafka's own clients choose: 22 characters."""
        number = UUID(int=self.random.getrandbits(128), version=4)
        return urlsafe_b64encode(number.bytes).decode().rstrip("=")

    def extend_session(self, group: ClassicGroup, member: Member, now_ms: int) -> None:
        """The member has shown that it lives."""
        self.timer.schedule(
            (SESSION, group.group_id, member.member_id), now_ms + member.session_timeout_ms
        )

    def end_session(self, group: ClassicGroup, member_id: str) -> None:
        """Nobody waits for this member any more."""
        self.timer.cancel((SESSION, group.group_id, member_id))

    def extend_consumer_session(self, group_id: str, member: ConsumerMember, now_ms: int) -> None:
        """The member of a consumer group has shown that it lives."""
        classic = member.metadata.classic_member_metadata
        if classic is not None:
            timeout_ms = classic.session_timeout_ms
        else:
            timeout_ms = self.configs.number(group_id, "consumer.session.timeout.ms")
        self.timer.schedule((SESSION, group_id, member.member_id), now_ms + timeout_ms)
