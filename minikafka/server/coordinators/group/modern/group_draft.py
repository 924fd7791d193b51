"""Collects one operation's changes to a consumer, share or streams group before they are
written.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from minikafka.server.coordinators.decision import CoordinatorRecord

if TYPE_CHECKING:
    from minikafka.protocol.types import Message
    from minikafka.server.coordinators.decision import Decision
    from minikafka.server.coordinators.group.modern.group import ModernGroup
    from minikafka.server.coordinators.group.modern.member import CurrentAssignment, Target


class GroupDraft[GroupT: ModernGroup[Any]]:
    """A working copy of a group, which collects the log records of one coordinator operation and
    shows their effect.

    One heartbeat can change a subscription, the group epoch, the target assignment and the member's
    assignment, and each step needs the result of the previous one. `group` is the real group until
    the first record is added, and a copy afterwards.
    """

    __slots__ = ("_decision", "_is_copy", "group")

    def __init__(self, group: GroupT, decision: Decision) -> None:
        self.group = group
        self._decision = decision
        self._is_copy = False

    def write(self, record: CoordinatorRecord) -> None:
        """Queue a record to be appended to `__consumer_offsets`, and apply it to the working copy
        of the group.
        """
        if not self._is_copy:
            self.group = self.group.copy()
            self._is_copy = True
        self.group.replay(record)
        self._decision.records.append(record)

    def set(self, key_type: type[Any], value: Message | None, **key: str) -> None:
        """Queue a `__consumer_offsets` record for this group. The record's key consists of the
        group id and the fields in `key`.
        """
        self.write(CoordinatorRecord(key_type(group_id=self.group.group_id, **key), value))

    def set_epoch(self, epoch: int, metadata_hash: int) -> None:
        self.set(self.group.kind.records.epoch_key, self.group.epoch_value(epoch, metadata_hash))

    def set_metadata(self, member_id: str, metadata: Message) -> bool:
        """Queue a log record with a group member's metadata, unless the metadata is unchanged.
        Return whether it has changed.
        """
        before = self.group.members.get(member_id)
        if before is not None and (before.metadata is metadata or before.metadata == metadata):
            return False
        self.set(self.group.kind.records.member_key, metadata, member_id=member_id)
        return True

    def set_target(self, member_id: str, target: Target) -> None:
        types = self.group.kind.records
        self.set(types.target_key, types.write_target(target), member_id=member_id)

    def set_target_epoch(self, epoch: int, wall_ms: int) -> None:
        """Queue the log record that marks the group's target assignment as complete for the group
        epoch `epoch`.
        """
        types = self.group.kind.records
        value = types.target_epoch_value(assignment_epoch=epoch, assignment_timestamp=wall_ms)
        self.set(types.target_epoch_key, value)

    def set_assignment(self, member_id: str, assignment: CurrentAssignment) -> None:
        types = self.group.kind.records
        self.set(types.current_key, types.write_current(assignment), member_id=member_id)

    def remove_member(self, member_id: str) -> None:
        """Queue the tombstones that remove a member from the group. Other members can then take its
        partitions immediately.
        """
        for tombstone in self.group.member_tombstones(member_id):
            self.write(tombstone)
