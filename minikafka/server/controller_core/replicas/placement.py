"""Chooses the brokers for the replicas of new partitions.

The goals, in order of priority, are:

1. Put the replicas of a partition on different racks.
2. Give each active broker the same number of leaders.
3. Give each broker the same number of replicas.
4. Vary the followers of each leader, so that many brokers share the load of a failed broker.

Brokers and racks are used round-robin in a random order, so that small topics neither start on the
same broker nor give a leader the same followers. A fenced broker gets a replica only if no other
broker is left on its rack, and is never chosen as the leader.
"""

from __future__ import annotations

from itertools import cycle, islice
from typing import TYPE_CHECKING

from minikafka.protocol.errors import ErrorCode, KafkaError

if TYPE_CHECKING:
    from collections.abc import Mapping
    from random import Random

    from minikafka.server.metadata.image import BrokerImage


class _Candidate:
    """A broker and the number of leaders and replicas assigned to it so far."""

    __slots__ = ("broker_id", "is_active", "leaders", "rack", "replicas", "turn")

    def __init__(self, broker: BrokerImage, turn: int) -> None:
        self.broker_id = broker.broker_id
        self.is_active = broker.is_active
        self.rack = broker.rack or ""
        self.turn = turn
        self.leaders = 0
        self.replicas = 0


class _ReplicaPlacer:
    """Assigns replicas for the new partitions of one topic."""

    __slots__ = ("_candidates", "_pair_counts", "_racks")

    def __init__(self, brokers: list[BrokerImage], random: Random) -> None:
        by_rack: dict[str, list[BrokerImage]] = {}
        for broker in sorted(brokers, key=lambda b: b.broker_id):
            by_rack.setdefault(broker.rack or "", []).append(broker)
        self._racks = _mixed(sorted(by_rack), random)
        # The order alternates between racks: the first broker of each rack, then the second, and so
        # on.
        rows = [_mixed(by_rack[rack], random) for rack in self._racks]
        dealt = [row[k] for k in range(max(map(len, rows))) for row in rows if k < len(row)]
        self._candidates = [_Candidate(broker, turn) for turn, broker in enumerate(dealt)]
        self._pair_counts: dict[tuple[int, int], int] = {}

    def place(self, replication_factor: int) -> list[int]:
        leader = min(
            (c for c in self._candidates if c.is_active),
            key=lambda c: (c.leaders, c.replicas, c.turn),
        )
        leader.leaders += 1
        chosen = [leader]
        at = self._racks.index(leader.rack)
        while len(chosen) < replication_factor:  # This terminates because there are enough brokers.
            at = (at + 1) % len(self._racks)
            follower = self._follower(self._racks[at], leader, chosen)
            if follower is not None:
                chosen.append(follower)
                pair = (leader.broker_id, follower.broker_id)
                self._pair_counts[pair] = self._pair_counts.get(pair, 0) + 1
        for candidate in chosen:
            candidate.replicas += 1
        return [candidate.broker_id for candidate in chosen]

    def is_balanced(self) -> bool:
        """Return whether the partitions placed so far give every broker the same number of leaders
        and replicas, and use every leader-follower pair equally often.

        From that point on, the placements of further partitions would repeat the earlier
        placements.
        """
        count, pairs = len(self._candidates), self._pair_counts
        return (
            len({(c.leaders, c.replicas) for c in self._candidates}) == 1
            and len(pairs) in (0, count * (count - 1))
            and len(set(pairs.values())) <= 1
        )

    def _follower(
        self, rack: str, leader: _Candidate, chosen: list[_Candidate]
    ) -> _Candidate | None:
        count = len(self._candidates)
        return min(
            (c for c in self._candidates if c.rack == rack and c not in chosen),
            key=lambda c: (
                not c.is_active,
                c.replicas - c.leaders,  # A broker that has led less often is about to lead.
                c.replicas,
                self._pair_counts.get((leader.broker_id, c.broker_id), 0),
                (c.turn - leader.turn) % count,
            ),
            default=None,
        )


def place_replicas(
    brokers: Mapping[int, BrokerImage], partitions: int, replication_factor: int, random: Random
) -> list[list[int]]:
    """Return a replica list for each of `partitions` new partitions, with the leader first.

    Raises `INVALID_REPLICATION_FACTOR` if there are too few brokers or no broker is active.
    """
    assert replication_factor > 0
    usable = [b for b in brokers.values() if not b.is_cordoned and not _is_stopping(b)]
    if not any(broker.is_active for broker in usable):
        raise _impossible(
            replication_factor,
            "All brokers are currently fenced, or have all their log directories cordoned.",
        )
    if replication_factor > len(usable):
        raise _impossible(
            replication_factor,
            f"The target replication factor of {replication_factor} cannot be reached because "
            f"only {len(usable)} broker(s) are registered or some brokers have all their log "
            "directories cordoned.",
        )
    placer = _ReplicaPlacer(usable, random)
    placed: list[list[int]] = []
    while len(placed) < partitions:
        placed.append(placer.place(replication_factor))
        if len(placed) % len(usable) == 0 and placer.is_balanced():
            break
    return list(islice(cycle(placed), partitions))


def _mixed[ItemT](items: list[ItemT], random: Random) -> list[ItemT]:
    """Return the items in a random order. Up to three are only rotated, because each of them is
    already a neighbor of the others.
    """
    # Use only `random()`, which returns the same sequence in every Python version.
    if len(items) > 3:
        return sorted(items, key=lambda _: random.random())
    start = int(random.random() * len(items))
    return items[start:] + items[:start]


def _is_stopping(broker: BrokerImage) -> bool:
    """Return whether the broker is in controlled shutdown and so must not get new replicas."""
    return broker.in_controlled_shutdown and not broker.fenced


def _impossible(replication_factor: int, reason: str) -> KafkaError:
    return KafkaError(
        ErrorCode.INVALID_REPLICATION_FACTOR,
        f"Unable to replicate the partition {replication_factor} time(s): {reason}",
    )
