"""The state of a member of a consumer, share or streams group.

The state consists of the member's metadata and its current assignment. Neither part is modified in
place: a log record replaces a part as a whole.
"""

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass
from enum import IntEnum
from typing import Any, Final, NamedTuple

type Source = Any
"""The key under which an assignment lists partitions. It is a topic id, or in a streams group a
(task role, subtopology id) pair.
"""
type Target = dict[Source, list[int]]
"""The partitions or tasks that a group's target assignment gives to one member."""
type Partitions = Mapping[Source, Mapping[int, int]]
"""A group member's partitions. The mapping goes from topic id (or, in a streams group, task role
and subtopology id) to partition index to the member epoch at which the partition was assigned.
"""

LEAVE_GROUP_STATIC_EPOCH: Final = -2
"""The special member epoch that a static member sends to leave its group temporarily. The member
keeps this epoch until it rejoins.
"""
_NO_PARTITIONS: Final[Mapping[Source, Mapping[int, int]]] = {}


def with_epochs(indexes: Sequence[int], epochs: Sequence[int] | None = None) -> dict[int, int]:
    """Map each partition in an assignment record to the member epoch at which it was assigned.

    Records written before Kafka 4.3 have no such epochs, so their partitions get epoch 0.
    """
    return dict(zip(indexes, epochs, strict=True)) if epochs else dict.fromkeys(indexes, 0)


class MemberState(IntEnum):
    """How far a group member has progressed towards its target assignment. The values are those
    stored in consumer group records.
    """

    STABLE = 0
    UNREVOKED_PARTITIONS = 1
    """The member must revoke partitions and has not confirmed the revocation yet."""
    UNRELEASED_PARTITIONS = 2
    """The member is waiting for partitions that other members still own."""

    @classmethod
    def _missing_(cls, value: object) -> MemberState:
        """Map an unknown member state, which a newer broker version may have written, to
        UNRELEASED_PARTITIONS.

        The member's next heartbeat then computes its actual state.
        """
        return cls.UNRELEASED_PARTITIONS


class CurrentAssignment(NamedTuple):
    """The partitions that a member may consume and the partitions that it must revoke."""

    epoch: int = 0
    previous_epoch: int = -1
    """The member's previous epoch, which the member still sends if it missed the last heartbeat
    response.
    """
    state: MemberState = MemberState.STABLE
    partitions: Partitions = _NO_PARTITIONS
    revoking: Partitions = _NO_PARTITIONS

    def partitions_at_epoch_zero(self) -> Partitions:
        """Return the assigned partitions with the epoch of each partition's assignment reset to 0.

        This form is used for static members (KIP-1251).
        """
        return {source: dict.fromkeys(held, 0) for source, held in self.partitions.items()}

    def has_same_partitions(self, other: CurrentAssignment) -> bool:
        """Return whether this assignment and `other` have the same assigned partitions, ignoring
        epochs and partitions that are being revoked.
        """
        mine, others = self.partitions, other.partitions
        return mine is others or (
            mine.keys() == others.keys()
            and all(mine[source].keys() == others[source].keys() for source in mine)
        )

    def held(self) -> Iterator[tuple[Source, int]]:
        """Yield the partitions that the member owns, including those that it has yet to revoke."""
        for partitions in (self.partitions, self.revoking):
            for source, indexes in partitions.items():
                for index in indexes:
                    yield source, index

    def held_by_source(self) -> dict[Source, list[int]]:
        """Return the partitions that the group member owns, including those that it has yet to
        revoke, grouped by topic id (or, for streams tasks, by role and subtopology id).
        """
        found: dict[Source, list[int]] = {}
        for source, index in self.held():
            found.setdefault(source, []).append(index)
        return found

    def covers(self, owned: Mapping[Source, Collection[int]]) -> bool:
        """Return whether all partitions in `owned` are part of this assignment."""
        return all(
            self.partitions.get(source, {}).keys() >= set(indexes)
            for source, indexes in owned.items()
        )


@dataclass(frozen=True, slots=True)
class ModernMember:
    """A member of a consumer, share or streams group.

    `metadata` is the value of a log record and must not be modified.
    """

    member_id: str
    metadata: Any
    assignment: CurrentAssignment

    @property
    def instance_id(self) -> str | None:
        """The instance id of a static member, or None. Share groups have no static members."""
        return getattr(self.metadata, "instance_id", None) or None

    @property
    def has_left_temporarily(self) -> bool:
        """Whether this is a static member that has left temporarily."""
        return self.assignment.epoch == LEAVE_GROUP_STATIC_EPOCH

    @property
    def own_session_timeout_ms(self) -> int | None:
        """The member's individual session timeout, or None if the group's timeout applies."""
        return None

    @property
    def is_classic(self) -> bool:
        """Whether this is a consumer group member that uses the classic protocol."""
        return self.own_session_timeout_ms is not None

    def has_reached(self, assignment_epoch: int) -> bool:
        """Return whether the member has reached its target assignment for the given assignment
        epoch.
        """
        assignment = self.assignment
        return assignment.state is MemberState.STABLE and assignment.epoch == assignment_epoch
