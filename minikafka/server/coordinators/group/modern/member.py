"""A member of a modern group: what it has said of itself, and which partitions it has.

Both are values: a record replaces the one or the other, nothing changes them in place.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass
from enum import IntEnum
from typing import Any, Final, NamedTuple, TypeAlias

Source: TypeAlias = Any
"""What has partitions: a topic, by its id; in a streams group a subtopology, in one role."""
Target: TypeAlias = dict[Source, list[int]]
"""A member's part of the target assignment."""
Partitions: TypeAlias = Mapping[Source, Mapping[int, int]]
"""Source -> partition -> the member epoch at which it was assigned."""

_NO_PARTITIONS: Final[Mapping[Source, Mapping[int, int]]] = {}


def with_epochs(indexes: Sequence[int], epochs: Sequence[int] | None = None) -> dict[int, int]:
    """Partitions as a record lists them. Where it does not tell when they were assigned, as before
    Kafka 4.3, that was in epoch 0, "long ago"."""
    return dict(zip(indexes, epochs, strict=True)) if epochs else dict.fromkeys(indexes, 0)


class MemberState(IntEnum):
    """How far a member is on its way to its target, by the number in a consumer's record."""

    STABLE = 0
    UNREVOKED_PARTITIONS = 1
    """It was told to give partitions up and has not said yet that it did."""
    UNRELEASED_PARTITIONS = 2
    """It waits for partitions that others still have."""

    @classmethod
    def _missing_(cls, value: object) -> MemberState:
        """A state of the future stands for "not there yet": the next heartbeat takes it on."""
        return cls.UNRELEASED_PARTITIONS


class CurrentAssignment(NamedTuple):
    """The partitions that a member may consume, and those that it has to give up."""

    epoch: int = 0
    previous_epoch: int = -1
    """A member whose answer was lost comes with this one."""
    state: MemberState = MemberState.STABLE
    partitions: Partitions = _NO_PARTITIONS
    revoking: Partitions = _NO_PARTITIONS

    def held_since_start(self) -> Partitions:
        """The partitions at assignment epoch 0, for a static member that starts over (KIP-1251)."""
        return {source: dict.fromkeys(held, 0) for source, held in self.partitions.items()}

    def has_same_partitions(self, other: CurrentAssignment) -> bool:
        """Whether the member need not be told."""
        mine, others = self.partitions, other.partitions
        return mine is others or (
            mine.keys() == others.keys()
            and all(mine[source].keys() == others[source].keys() for source in mine)
        )

    def held(self) -> Iterator[tuple[Source, int]]:
        """What nobody else may have: also what is not given up yet."""
        for partitions in (self.partitions, self.revoking):
            for source, indexes in partitions.items():
                for index in indexes:
                    yield source, index

    def held_by_source(self) -> dict[Source, list[int]]:
        """The same, by source."""
        found: dict[Source, list[int]] = {}
        for source, index in self.held():
            found.setdefault(source, []).append(index)
        return found

    def covers(self, owned: Mapping[Source, Collection[int]]) -> bool:
        """Whether all of `owned` may be consumed by this member."""
        return all(
            self.partitions.get(source, {}).keys() >= set(indexes)
            for source, indexes in owned.items()
        )


@dataclass(frozen=True, slots=True)
class ModernMember:
    """One member. `metadata` is the value of its last record: never change it."""

    member_id: str
    metadata: Any
    assignment: CurrentAssignment

    @property
    def instance_id(self) -> str | None:
        """The name of a static member; only consumer groups have such."""
        return None

    @property
    def own_session_timeout_ms(self) -> int | None:
        """None where the group's holds."""
        return None

    @property
    def is_classic(self) -> bool:
        """Whether it came with JoinGroup, as members of consumer groups may."""
        return self.own_session_timeout_ms is not None

    def has_reached(self, assignment_epoch: int) -> bool:
        """Whether it has what the target assignment of that epoch gives it."""
        assignment = self.assignment
        return assignment.state is MemberState.STABLE and assignment.epoch == assignment_epoch
