"""The members, epochs and assignments of a consumer, share or streams group (KIP-848).

    Empty        The group has no members but may have offsets.
    Assigning    The group has changed since the target assignment was computed.
    Reconciling  Some members have not reached the target assignment yet.
    Stable       Every member has reached its target assignment.

The *group epoch* increases with every change of members, subscriptions or topics. The *assignment
epoch* is the group epoch for which the target assignment was computed. A *member epoch* is the last
assignment epoch that the member has reached. `replay` rebuilds all of this state from the log.
"""

from __future__ import annotations

from copy import copy
from typing import TYPE_CHECKING, Any, ClassVar, Self

from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.server.coordinators.decision import CoordinatorRecord
from minikafka.server.coordinators.group.modern.member import CurrentAssignment, ModernMember
from minikafka.server.coordinators.group.modern.reference_counts import ReferenceCounts
from minikafka.server.coordinators.group.modern.subscriptions import Subscriptions

if TYPE_CHECKING:
    from collections.abc import Hashable, Iterable, Iterator, Set
    from uuid import UUID

    from minikafka.protocol.types import Message
    from minikafka.server.coordinators.group.modern.kind import GroupKind
    from minikafka.server.coordinators.group.modern.member import Source, Target
    from minikafka.server.coordinators.group.subscribed_metadata import TopicsView


FIRST_EPOCH = 1
EMPTY = "Empty"
ASSIGNING = "Assigning"
RECONCILING = "Reconciling"
STABLE = "Stable"
NOT_CHECKED = -1


class ModernGroup[MemberT: ModernMember]:
    """The state of one consumer, share or streams group.

    The values in the group's dictionaries are replaced but never modified, so `copy` does not need
    to copy them.
    """

    __slots__ = (
        "assignment_epoch",
        "assignment_wall_ms",
        "checked_version",
        "epoch",
        "group_id",
        "has_newer_targets",
        "members",
        "metadata_hash",
        "owners",
        "static_members",
        "subscriptions",
        "targets",
    )

    kind: ClassVar[GroupKind]
    member_type: ClassVar[type[Any]]

    def __init__(self, group_id: str) -> None:
        self.group_id = group_id
        self.epoch = FIRST_EPOCH
        self.metadata_hash = 0
        """The hash of the metadata of the group's topics at the start of the group epoch."""
        self.checked_version = NOT_CHECKED
        """The version of the cluster's topic metadata at which the coordinator last confirmed that
        the group's topics are unchanged.
        """
        self.assignment_epoch = FIRST_EPOCH
        self.assignment_wall_ms = 0
        self.members: dict[str, MemberT] = {}
        self.static_members: dict[str, str] = {}
        """The member id of each static member, by instance id."""
        self.targets: dict[str, Target] = {}
        """The target assignment of each member, by member id."""
        self.owners: dict[Hashable, str] = {}
        """The id of the member that owns each partition or task, keyed by the values that `claims`
        returns. A member still owns a partition that it has been asked to revoke.
        """
        self.subscriptions = Subscriptions()
        self.has_newer_targets = False
        """Whether a member's target was recorded after the assignment epoch."""

    def copy(self) -> Self:
        """Return a copy of the group that can be changed without affecting the original."""
        made = copy(self)
        for name in (*ModernGroup.__slots__, *self.__slots__):
            if isinstance(value := getattr(self, name), (dict, ReferenceCounts, Subscriptions)):
                setattr(made, name, value.copy())
        return made

    @property
    def state(self) -> str:
        """The name of the group's state, as reported to clients."""
        if not self.members:
            return EMPTY
        if self.epoch > self.assignment_epoch:
            return ASSIGNING
        if all(member.has_reached(self.assignment_epoch) for member in self.members.values()):
            return STABLE
        return RECONCILING

    def member(self, member_id: str) -> MemberT:
        """Return the group member with this id. Raises UNKNOWN_MEMBER_ID if there is no such
        member.
        """
        member = self.members.get(member_id)
        if member is None:
            raise KafkaError(
                ErrorCode.UNKNOWN_MEMBER_ID,
                f"Member {member_id} is not a member of group {self.group_id}.",
            )
        return member

    def static_member(self, instance_id: str) -> MemberT | None:
        member_id = self.static_members.get(instance_id)
        return None if member_id is None else self.members.get(member_id)

    def check_member(self, member_id: str, instance_id: str | None) -> MemberT:
        """Return the member with the given member id and instance id.

        Raises UNKNOWN_MEMBER_ID if there is no such member, and FENCED_INSTANCE_ID if the instance
        id now belongs to another member.
        """
        if instance_id is None:
            return self.member(member_id)
        member = self.static_member(instance_id)
        if member is None:
            raise KafkaError(ErrorCode.UNKNOWN_MEMBER_ID, f"Instance id {instance_id} is unknown.")
        if member.member_id != member_id:
            raise KafkaError(
                ErrorCode.FENCED_INSTANCE_ID,
                f"Static member {member_id} with instance id {instance_id} was fenced by member "
                f"{member.member_id}.",
            )
        return member

    # -- topics -----------------------------------------------------------------------------------

    def subscribed_topics(self, member: MemberT) -> frozenset[str]:
        """Return the topics that a member subscribes to, including those that do not exist."""
        return frozenset(member.metadata.subscribed_topic_names)

    def all_subscribed_topics(self) -> Set[str]:
        """Return the topics that any member subscribes to. The result may change with the group."""
        return self.subscriptions.topics()

    def is_subscribed_to(self, topic: str) -> bool:
        return topic in self.all_subscribed_topics()

    def hash_topics(self, topics: TopicsView) -> int:
        """Compute the hash of the current metadata of the group's topics."""
        return topics.metadata_hash(self.all_subscribed_topics())

    def source_of(self, topic: str, topic_id: UUID) -> Source:
        """Return the key under which the group's assignments list the partitions of a topic.

        The key is the topic id, except in streams groups, which override this method.
        """
        return topic_id

    def valid_part(self, member: MemberT, target: Target, topics: TopicsView) -> Target:
        """Return `target` without the topics that were deleted or that the member has left."""
        subscribed = self.subscribed_topics(member)
        return {
            source: each for source, each in target.items() if topics.name(source) in subscribed
        }

    # -- ownership --------------------------------------------------------------------------------

    def claims(self, member: MemberT, source: Source, index: int) -> Iterable[Hashable]:
        """Return the resources that a group member holds exclusively while it owns the given
        partition.

        The coordinator does not give a member a partition while another member holds one of these
        resources. By default, the only resource is the partition itself.
        """
        return ((source.int, index),)  # An integer is much faster to hash than a UUID.

    def is_free_for(self, member: MemberT, source: Source, index: int) -> bool:
        """Return whether a group member can receive the given partition now, because no other
        member holds a conflicting partition or task.
        """
        own = member.member_id
        return all(self.owners.get(each, own) == own for each in self.claims(member, source, index))

    # -- records ----------------------------------------------------------------------------------

    def replay(self, record: CoordinatorRecord) -> None:
        """Apply one `__consumer_offsets` record to this group.

        Compaction leaves a group's records in the order of their last change, so each record must
        be applied independently. For example, a member's assignment may precede its subscription,
        and a tombstone may refer to an unknown key.
        """
        types = self.kind.records
        key: Any = record.key
        value: Any = record.value
        if type(key) is types.member_key:
            self._set_metadata(key.member_id, value)
        elif type(key) is types.current_key:
            self._set_assignment(key.member_id, value)
        elif type(key) is types.target_key:
            if value is None:
                self.targets.pop(key.member_id, None)
            else:
                self.targets[key.member_id] = types.read_target(value)
                self.has_newer_targets = True
        elif type(key) is types.epoch_key and value is not None:
            self.epoch, self.metadata_hash = value.epoch, value.metadata_hash
        elif type(key) is types.target_epoch_key:
            self.assignment_epoch = FIRST_EPOCH if value is None else value.assignment_epoch
            self.assignment_wall_ms = 0 if value is None else value.assignment_timestamp
            self.has_newer_targets = False

    def _set_metadata(self, member_id: str, value: Message | None) -> None:
        member = self.members.pop(member_id, None)
        if member is not None:
            self._release(member)
            self.subscriptions.remove(member.metadata)
        if value is not None:
            self.subscriptions.add(value)
            assignment = CurrentAssignment() if member is None else member.assignment
            self._admit(self.member_type(member_id, value, assignment))

    def _set_assignment(self, member_id: str, value: Message | None) -> None:
        types = self.kind.records
        member = self.members.get(member_id)
        if member is not None:
            self._release(member)
        elif value is None:
            return
        # If the member is unknown, its metadata record follows later in the compacted log.
        metadata = types.member_value() if member is None else member.metadata
        assignment = CurrentAssignment() if value is None else types.read_current(value)
        self._admit(self.member_type(member_id, metadata, assignment))

    def _admit(self, member: MemberT) -> None:
        self.members[member.member_id] = member
        self.owners.update(dict.fromkeys(self._all_claims(member), member.member_id))
        if member.instance_id is not None:
            self.static_members[member.instance_id] = member.member_id

    def _release(self, member: MemberT) -> None:
        instance_id = member.instance_id
        if instance_id is not None and self.static_members.get(instance_id) == member.member_id:
            del self.static_members[instance_id]
        for claim in self._all_claims(member):
            if self.owners.get(claim) == member.member_id:
                del self.owners[claim]

    def _all_claims(self, member: MemberT) -> Iterator[Hashable]:
        for source, index in member.assignment.held():
            yield from self.claims(member, source, index)

    def epoch_value(self, epoch: int, metadata_hash: int) -> Any:
        """Build the value of the record that starts a group epoch."""
        return self.kind.records.epoch_value(epoch=epoch, metadata_hash=metadata_hash)

    def forget_deleted_topics(self, topics: TopicsView) -> Iterable[CoordinatorRecord]:
        """Return the log records that remove deleted topics from the group's stored state. Only
        share groups need such records.
        """
        return ()

    def member_tombstones(self, member_id: str) -> Iterator[CoordinatorRecord]:
        """Yield the tombstones that delete a group member's records from `__consumer_offsets`."""
        types = self.kind.records
        for key_type in (types.current_key, types.target_key, types.member_key):
            yield CoordinatorRecord(key_type(group_id=self.group_id, member_id=member_id), None)

    def tombstones(self) -> Iterator[CoordinatorRecord]:
        """Yield the tombstones that delete the group and its members from `__consumer_offsets`."""
        for member_id in self.members:
            yield from self.member_tombstones(member_id)
        for key in self._keys():
            yield CoordinatorRecord(key, None)

    def _keys(self) -> Iterable[Message]:
        """Return the keys of the log records that describe the group as a whole, in the order in
        which Kafka deletes them.
        """
        raise NotImplementedError
