"""The voters of the quorum. Static ones (kraft.version 0) are those of `controller.quorum.voters`,
dynamic ones (kraft.version 1, KIP-853) those of the last KRaftVoters record in the log.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final
from uuid import UUID

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

NO_DIRECTORY: Final = UUID(int=0)
"""The directory id of a static voter, which is identified by its node id alone."""

KRAFT_VERSIONS: Final = (0, 1)
"""(lowest, highest) kraft.version that is supported."""

VoterEndpoint = tuple[str, str, int]
"""(listener name, host, port)"""

ReplicaKey = tuple[int, UUID]
"""(node id, directory id), NO_DIRECTORY if unknown"""


class Voter:
    """A voter is a node id *and* a directory: after the loss of its disk a node is another replica,
    and has to be added again (KIP-853).
    """

    __slots__ = ("directory_id", "endpoints", "kraft_versions", "node_id")

    def __init__(
        self,
        node_id: int,
        directory_id: UUID = NO_DIRECTORY,
        endpoints: Iterable[VoterEndpoint] = (),
        kraft_versions: tuple[int, int] = (0, 0),
    ) -> None:
        self.node_id = node_id
        self.directory_id = directory_id
        self.endpoints = tuple(endpoints)
        self.kraft_versions = kraft_versions

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Voter) and all(
            getattr(self, name) == getattr(other, name) for name in self.__slots__
        )

    def __hash__(self) -> int:
        return hash((self.node_id, self.directory_id))

    def __repr__(self) -> str:
        return f"Voter({self.node_id}, {self.directory_id})"


class VoterSet:
    """Immutable; in the order in which the voters were given."""

    __slots__ = ("_by_id",)

    def __init__(self, voters: Iterable[Voter]) -> None:
        self._by_id = {voter.node_id: voter for voter in voters}

    def __len__(self) -> int:
        return len(self._by_id)

    def __iter__(self) -> Iterator[Voter]:
        return iter(self._by_id.values())

    def __contains__(self, node_id: int) -> bool:
        return node_id in self._by_id

    def __eq__(self, other: object) -> bool:
        return isinstance(other, VoterSet) and self._by_id == other._by_id

    def __hash__(self) -> int:
        return hash(self.ids)

    def __repr__(self) -> str:
        return f"VoterSet({list(self._by_id)})"

    @property
    def ids(self) -> tuple[int, ...]:
        return tuple(self._by_id)

    @property
    def majority(self) -> int:
        """How many voters are a majority."""
        return len(self._by_id) // 2 + 1

    def is_voter(self, node_id: int, directory_id: UUID) -> bool:
        """Whether this replica is a voter; a directory that is unknown on either side matches."""
        voter = self._by_id.get(node_id)
        if voter is None:
            return False
        return directory_id == NO_DIRECTORY or voter.directory_id in (NO_DIRECTORY, directory_id)

    def has_replica_key(self, key: ReplicaKey) -> bool:
        """Whether node id and directory id are both those of a voter."""
        voter = self._by_id.get(key[0])
        return voter is not None and voter.directory_id == key[1]

    def with_voter(self, voter: Voter) -> VoterSet:
        """The same voters, with this one in place of the voter that has its id."""
        return VoterSet((self._by_id | {voter.node_id: voter}).values())

    def directory_of(self, node_id: int) -> UUID:
        voter = self._by_id.get(node_id)
        return NO_DIRECTORY if voter is None else voter.directory_id

    def endpoint_of(self, node_id: int) -> tuple[str, int] | None:
        """(host, port) of the voter's first endpoint; static voters have none."""
        voter = self._by_id.get(node_id)
        if voter is None or not voter.endpoints:
            return None
        _, host, port = voter.endpoints[0]
        return host, port

    def is_only_voter(self, node_id: int, directory_id: UUID) -> bool:
        return len(self._by_id) == 1 and self.is_voter(node_id, directory_id)


class VoterSetHistory:
    """Voter set and kraft.version by the offset of the record that changed them.

    The last set is in force as soon as its record is appended, committed or not (KIP-853); when the
    record is truncated, the former set is in force again.
    """

    __slots__ = ("_entries",)

    def __init__(self, voters: VoterSet, kraft_version: int) -> None:
        self._entries: list[tuple[int, int, VoterSet]] = [(-1, kraft_version, voters)]

    @property
    def voters(self) -> VoterSet:
        return self._entries[-1][2]

    @property
    def kraft_version(self) -> int:
        return self._entries[-1][1]

    @property
    def offset(self) -> int:
        """Where the last change was written; -1 for the settings' or a snapshot's."""
        return self._entries[-1][0]

    def voters_before(self, end_offset: int) -> tuple[int, VoterSet]:
        """(kraft.version, voters) after all records below `end_offset`, for a snapshot of these."""
        for offset, kraft_version, voters in reversed(self._entries):
            if offset < end_offset:
                return kraft_version, voters
        raise AssertionError("the first entry has offset -1")

    def may_still_be_voter(self, key: ReplicaKey, high_watermark: int) -> bool:
        """Whether this replica votes by the last set, or by one that is still in force where later,
        uncommitted records are missing: there an election may not be won without its vote.
        """
        for offset, _, voters in reversed(self._entries):
            if voters.is_voter(*key):
                return True
            if offset < high_watermark:
                return False
        return False

    def add(self, offset: int, voters: VoterSet | None, kraft_version: int | None) -> None:
        """A record at `offset` changes the voters, kraft.version, or both; None is no change."""
        self._entries.append(
            (
                offset,
                self.kraft_version if kraft_version is None else kraft_version,
                self.voters if voters is None else voters,
            )
        )

    def truncate(self, end_offset: int) -> None:
        """The log has been truncated to `end_offset`."""
        while len(self._entries) > 1 and self._entries[-1][0] >= end_offset:
            self._entries.pop()

    def reset(self, voters: VoterSet | None, kraft_version: int) -> None:
        """A snapshot has replaced the log; it has no voters if they are static."""
        self._entries = [(-1, kraft_version, voters if voters is not None else self.voters)]
