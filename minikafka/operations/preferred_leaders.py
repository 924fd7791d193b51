"""Orders the replicas of planned assignments, which copies no data.

The first replica of a partition is its preferred leader. The second is its successor, which the
controller elects when the leader fails.
"""

from collections import Counter, defaultdict
from collections.abc import Collection, Iterable, Sequence


def balance_leaders(
    assignments: Iterable[list[int]], free: Sequence[list[int]], able: Collection[int]
) -> None:
    """Reorder the replica lists in `free`, so that the brokers lead equal shares of `assignments`.

    Only brokers in `able` gain leaderships. The last lists in `free` are changed first.
    """
    leaders = _Leaders(assignments, free, able)
    sources = sorted(leaders.counts)
    while sources:
        source = max(sources, key=leaders.counts.__getitem__)
        if not (chain := leaders.chain_from(source)):
            sources.remove(source)
        for leader, follower in chain:
            leaders.hand_over(leader, follower)


class _Leaders:
    """The number of partitions that each broker leads, and the leaderships that it can pass on."""

    def __init__(
        self, assignments: Iterable[list[int]], free: Iterable[list[int]], able: Collection[int]
    ) -> None:
        self.counts = Counter(replicas[0] for replicas in assignments)
        self._able = able
        self._offers: defaultdict[int, dict[int, dict[int, list[int]]]] = defaultdict(dict)
        """The replica lists that may be reordered, by leader, follower and serial number."""
        for number, replicas in enumerate(free):
            self._offer(number, replicas)

    def chain_from(self, source: int) -> list[tuple[int, int]]:
        """Return the shortest series of handovers from `source` to a broker that leads at least two
        partitions fewer, with the last handover first. Return an empty list if there is none.
        """
        givers, level = {source: source}, [source]
        while reached := {f: b for b in level for f in self._offers[b] if f not in givers}:
            givers |= reached
            level = list(reached)
            end = min(level, key=self.counts.__getitem__)
            if self.counts[source] - self.counts[end] > 1:
                chain = []
                while end != source:
                    chain.append((givers[end], end))
                    end = givers[end]
                return chain
        return []

    def hand_over(self, leader: int, follower: int) -> None:
        """Make `follower` the preferred leader of one partition of `leader`."""
        offers = self._offers[leader]
        number, replicas = offers[follower].popitem()
        for broker in offers.keys() & replicas:
            offers[broker].pop(number, None)
            if not offers[broker]:
                del offers[broker]
        replicas.remove(follower)
        replicas.insert(0, follower)
        self.counts[leader] -= 1
        self.counts[follower] += 1
        self._offer(number, replicas)

    def _offer(self, number: int, replicas: list[int]) -> None:
        for follower in replicas[1:]:
            if follower in self._able:
                self._offers[replicas[0]].setdefault(follower, {})[number] = replicas


def spread_successors(assignments: Iterable[tuple[list[int], bool]], able: Collection[int]) -> None:
    """Reorder followers, so that many brokers take over the leaderships of one that fails.

    Each assignment is a replica list and whether it may be changed.
    """
    taken: Counter[tuple[int, int]] = Counter()
    for replicas, is_free in sorted(assignments, key=lambda each: each[1]):
        leader, *followers = replicas
        if followers and is_free:
            ranks = {broker: (broker not in able, taken[leader, broker]) for broker in followers}
            replicas[1:] = sorted(followers, key=ranks.__getitem__)
        if followers:
            taken[leader, replicas[1]] += 1
