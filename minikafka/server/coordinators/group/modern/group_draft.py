"""The changes that one operation makes to a modern group, before they are written."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Generic, TypeVar

from minikafka.server.coordinators.decision import CoordinatorRecord

if TYPE_CHECKING:
    from minikafka.protocol.types import Message
    from minikafka.server.coordinators.decision import Decision
    from minikafka.server.coordinators.group.modern.group import ModernGroup
    from minikafka.server.coordinators.group.modern.member import CurrentAssignment, Target

GroupT = TypeVar("GroupT", bound="ModernGroup[Any]")


class GroupDraft(Generic[GroupT]):
    """`group` is what the group will be once the records of this decision are in the log.

    One decision takes several steps (a subscription, the epoch that it begins, a target assignment,
    the member's part of it), each on what the one before has made. Until the first record, `group`
    is the group itself; from then on a copy.
    """

    __slots__ = ("_decision", "_is_copy", "group")

    def __init__(self, group: GroupT, decision: Decision) -> None:
        self.group = group
        self._decision = decision
        self._is_copy = False

    def write(self, record: CoordinatorRecord) -> None:
        """Decide this record."""
        if not self._is_copy:
            self.group = self.group.copy()
            self._is_copy = True
        self.group.replay(record)
        self._decision.records.append(record)

    def set(self, key_type: type[Any], value: Message | None, **key: str) -> None:
        """Decide a record whose key has the group's id, and these fields beside it."""
        self.write(CoordinatorRecord(key_type(group_id=self.group.group_id, **key), value))

    def set_epoch(self, epoch: int, metadata_hash: int) -> None:
        """The group epoch, with what the topics were like when it began."""
        self.set(self.group.kind.records.epoch_key, self.group.epoch_value(epoch, metadata_hash))

    def set_metadata(self, member_id: str, metadata: Message) -> bool:
        """Who a member is, and what it subscribes to; false if that is nothing new."""
        before = self.group.members.get(member_id)
        if before is not None and (before.metadata is metadata or before.metadata == metadata):
            return False
        self.set(self.group.kind.records.member_key, metadata, member_id=member_id)
        return True

    def set_target(self, member_id: str, target: Target) -> None:
        """What a member shall have."""
        types = self.group.kind.records
        self.set(types.target_key, types.write_target(target), member_id=member_id)

    def set_target_epoch(self, epoch: int, wall_ms: int) -> None:
        """The target assignment is complete."""
        types = self.group.kind.records
        value = types.target_epoch_value(assignment_epoch=epoch, assignment_timestamp=wall_ms)
        self.set(types.target_epoch_key, value)

    def set_assignment(self, member_id: str, assignment: CurrentAssignment) -> None:
        """What a member has."""
        types = self.group.kind.records
        self.set(types.current_key, types.write_current(assignment), member_id=member_id)

    def remove_member(self, member_id: str) -> None:
        """What it had is free at once."""
        for tombstone in self.group.member_tombstones(member_id):
            self.write(tombstone)
