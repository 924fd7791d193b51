"""The voter set of the metadata quorum and its history.

Static voters (kraft.version 0) come from `controller.quorum.voters`. Dynamic voters (kraft.version
1, KIP-853) come from the last KRaftVoters record in the log.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final
from uuid import NIL, UUID

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

NO_DIRECTORY: Final = NIL
"""The directory id of a static voter, which is identified by its node id alone."""

KRAFT_VERSIONS: Final = (0, 1)
"""The lowest and highest kraft.version that this node supports."""

Address = tuple[str, int]
"""A tuple of (host, port)."""

VoterEndpoint = tuple[str, str, int]
"""A tuple of (listener name, host, port)."""

ReplicaKey = tuple[int, UUID]
"""A tuple of (node id, directory id). The directory id is NO_DIRECTORY if it is unknown."""

NO_REPLICA: Final[ReplicaKey] = (-1, NO_DIRECTORY)
"""The sender of a fetch that the leader must not count as an acknowledgement of records."""


def address_on(endpoints: Iterable[VoterEndpoint], listener_name: str) -> Address | None:
    """Return the address of the named listener, or None if `endpoints` lacks that listener."""
    return next(((host, port) for name, host, port in endpoints if name == listener_name), None)


class Voter:
    """A voter, identified by both its node id and its directory id (KIP-853).

    A node that has lost its disk is a different replica and must be added to the voters again.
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
        return isinstance(other, Voter) and self._details() == other._details()

    def _details(self) -> tuple[object, ...]:
        # Apache Kafka does not keep the order of the endpoints when it stores them.
        return self.node_id, self.directory_id, set(self.endpoints), self.kraft_versions

    def __hash__(self) -> int:
        return hash((self.node_id, self.directory_id))

    def __repr__(self) -> str:
        return f"Voter({self.node_id}, {self.directory_id})"


class VoterSet:
    """An immutable set of voters that keeps their original order."""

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
        return len(self._by_id) // 2 + 1

    def is_voter(self, node_id: int, directory_id: UUID) -> bool:
        """Return whether the replica with this node id and directory id is a voter. If either the
        replica's or the voter's directory id is unknown, only the node ids are compared.
        """
        voter = self._by_id.get(node_id)
        if voter is None:
            return False
        return directory_id == NO_DIRECTORY or voter.directory_id in (NO_DIRECTORY, directory_id)

    def has_replica_key(self, key: ReplicaKey) -> bool:
        """Return whether a voter has exactly this node id and directory id."""
        voter = self._by_id.get(key[0])
        return voter is not None and voter.directory_id == key[1]

    def with_voter(self, voter: Voter) -> VoterSet:
        """Return a copy of the set that contains `voter`, replacing any voter with the same node
        id.
        """
        return VoterSet((self._by_id | {voter.node_id: voter}).values())

    def directory_of(self, node_id: int) -> UUID:
        voter = self._by_id.get(node_id)
        return NO_DIRECTORY if voter is None else voter.directory_id

    def endpoints_of(self, node_id: int) -> tuple[VoterEndpoint, ...]:
        voter = self._by_id.get(node_id)
        return () if voter is None else voter.endpoints

    def is_only_voter(self, node_id: int, directory_id: UUID) -> bool:
        return len(self._by_id) == 1 and self.is_voter(node_id, directory_id)


class VoterSetHistory:
    """The voter set and kraft.version at each offset of the log.

    A new voter set takes effect as soon as its record is appended, even before it is committed
    (KIP-853). If the record is truncated, the previous set applies again.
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
        """The offset of the record that last changed the voter set or kraft.version.

        It is -1 if the voters come from the settings or from a snapshot.
        """
        return self._entries[-1][0]

    def voters_before(self, end_offset: int) -> tuple[int, VoterSet]:
        """Return the kraft.version and voters to store in a snapshot that ends at `end_offset`."""
        for offset, kraft_version, voters in reversed(self._entries):
            if offset < end_offset:
                return kraft_version, voters
        raise AssertionError("the voter set history must begin with an entry at offset -1")

    def may_still_be_voter(self, key: ReplicaKey, high_watermark: int) -> bool:
        """Return whether the replica is in the last committed voter set or in any later set.

        Nodes that lack an uncommitted change still use an earlier set, so an election may depend on
        this replica.
        """
        for offset, _, voters in reversed(self._entries):
            if voters.is_voter(*key):
                return True
            if offset < high_watermark:
                return False
        return False

    def add(self, offset: int, voters: VoterSet | None, kraft_version: int | None) -> None:
        """Record that the voter set or kraft.version changes at `offset`.

        An argument that is None leaves the corresponding value unchanged.
        """
        self._entries.append(
            (
                offset,
                self.kraft_version if kraft_version is None else kraft_version,
                self.voters if voters is None else voters,
            )
        )

    def truncate(self, end_offset: int) -> None:
        while len(self._entries) > 1 and self._entries[-1][0] >= end_offset:
            self._entries.pop()

    def reset(self, voters: VoterSet | None, kraft_version: int) -> None:
        """Discard the recorded changes of the voter set, and start again from the voters and
        kraft.version of a snapshot. If `voters` is None, the voters are static and stay the same.
        """
        self._entries = [(-1, kraft_version, voters if voters is not None else self.voters)]
