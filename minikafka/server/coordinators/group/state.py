"""The state of one shard of the group coordinator: its groups, their offsets, their deadlines."""

from __future__ import annotations

from base64 import urlsafe_b64encode
from typing import TYPE_CHECKING, Any, TypeVar
from uuid import UUID

from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.protocol.primitives import MAX_STRING_BYTES
from minikafka.server.coordinators.group.classic.group import ClassicGroup
from minikafka.server.coordinators.group.offsets.pending import PendingOffsets
from minikafka.server.coordinators.group.subscribed_metadata import TopicsView
from minikafka.server.coordinators.timer import CoordinatorTimer
from minikafka.server.settings.group_configs import GroupConfigs

if TYPE_CHECKING:
    from random import Random

    from minikafka.protocol.records.group.offset_commit_value import OffsetCommitValue
    from minikafka.server.coordinators.group.classic.member import Member
    from minikafka.server.coordinators.group.consumer.pattern_search import PatternSearch
    from minikafka.server.coordinators.group.modern.group import ModernGroup
    from minikafka.server.coordinators.group.modern.member import ModernMember
    from minikafka.server.coordinators.group.streams.announcements import Announcements
    from minikafka.server.metadata.image import MetadataImage
    from minikafka.server.settings.broker import BrokerSettings

GroupT = TypeVar("GroupT", bound="ModernGroup[Any]")

Offsets = dict[str, "dict[int, OffsetCommitValue]"]
"""Committed offsets of a group, by topic and partition."""

PATTERNS = "patterns"
"""The search for the topics that a consumer group's patterns stand for goes on then."""
SESSION = "session"
JOIN = "join"
SYNC = "sync"
REBALANCE = "rebalance"
"""A member of a modern group must give partitions up, or join again, by then."""
INITIAL_DELAY = "initial delay"
"""A streams group that was empty waits for more members until then."""


class GroupsState:
    """Owned by one `GroupCoordinatorShard`; replay and the rebalance change it.

    A group is in `groups`, if it is classic, or in `modern_groups`: a name belongs to one kind.
    Offsets are kept in the same way for all.
    """

    __slots__ = (
        "announcements",
        "configs",
        "groups",
        "modern_groups",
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
        self.announcements: dict[str, Announcements] = {}
        """By streams group."""
        self.searches: dict[str, PatternSearch] = {}
        """The last search for topics, also one that goes on, by consumer group."""
        self.groups: dict[str, ClassicGroup] = {}
        self.modern_groups: dict[str, ModernGroup[Any]] = {}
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

    def find(self, group_type: type[GroupT], group_id: str) -> GroupT | None:
        """The modern group, if it is of this type."""
        group = self.modern_groups.get(group_id)
        return group if isinstance(group, group_type) else None

    def require(self, group_type: type[GroupT], group_id: str, missing: str = "") -> GroupT:
        """The modern group of this type.

        Raises KafkaError 69; `missing` is what its text calls a group that is not there at all.
        """
        group = self.modern_groups.get(group_id)
        if isinstance(group, group_type):
            return group
        kind = group_type.kind.name
        reason = f"{missing or f'{kind.title()} group'} {group_id} not found."
        if self.has(group_id):
            reason = f"Group {group_id} is not a {kind} group."
        raise KafkaError(ErrorCode.GROUP_ID_NOT_FOUND, reason)

    def has(self, group_id: str) -> bool:
        """Whether a group of any kind has this name."""
        return group_id in self.groups or group_id in self.modern_groups

    def forget_modern_group(self, group_id: str) -> None:
        """It is gone, and so is what was kept about it beside the log."""
        for by_group in (self.modern_groups, self.searches, self.announcements):
            by_group.pop(group_id, None)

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

    def extend_modern_session(
        self, group: ModernGroup[Any], member: ModernMember, now_ms: int
    ) -> None:
        """The member of a modern group has shown that it lives."""
        timeout_ms = member.own_session_timeout_ms
        if timeout_ms is None:
            timeout_ms = self.configs.number(group.group_id, group.kind.session_timeout_key)
        self.timer.schedule((SESSION, group.group_id, member.member_id), now_ms + timeout_ms)
