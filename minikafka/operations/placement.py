"""Computes replica placements that copy as little data as possible.

The goals and their order are those of the controller's placement of new partitions: different
racks, even load, and varied followers, so that many brokers share the load of a failed one. The
planner needs an algorithm of its own, because the controller's cannot start from existing replicas.
It is deterministic and performs no I/O.

The planner counts replicas and ignores their sizes, so a plan does not change while producers
write. It is greedy: with racks of unequal size it may copy more than necessary, and with topics of
very different sizes it can leave disk usage uneven.
"""

from collections import defaultdict, deque
from collections.abc import Collection, Iterable, Mapping, Sequence
from itertools import islice
from random import Random
from typing import Final, NamedTuple

from minikafka.operations.errors import OperationError
from minikafka.operations.preferred_leaders import balance_leaders, spread_successors
from minikafka.operations.topics import partition_name
from minikafka.text.wording import counted
from minikafka_client import TopicPartition

_CANDIDATES: Final = 6
"""How many of a broker's replicas are compared before one of them is moved."""
_LONG_QUEUE: Final = 500
"""From this many replicas on, their random order varies the followers, so two candidates do."""


class PartitionPlacement(NamedTuple):
    """The input for placing one partition: its current replicas, with the preferred leader first,
    and the replication factor that it should have. A pinned partition counts as load, but does not
    change. A broker whose replica is `damaged` never takes the place of another one.
    """

    replicas: Sequence[int]
    in_sync: Collection[int]
    replication_factor: int
    is_pinned: bool = False
    damaged: Collection[int] = ()


def place_replicas(
    partitions: Mapping[TopicPartition, PartitionPlacement],
    racks: Mapping[int, str | None],
    *,
    fenced: Collection[int] = (),
    cordoned: Collection[int] = (),
    receivers: Collection[int] | None = None,
    last_resort: Collection[int] = (),
    other_replicas: Mapping[int, int] | None = None,
    balance: bool = False,
) -> dict[TopicPartition, list[int]]:
    """Compute a new replica assignment for each partition. Raises OperationError if there are too
    few brokers.

    A new replica goes to the rack that the partition uses least, and there to the broker with the
    fewest of these partitions.

    Args:
        racks: The rack of each broker that may hold replicas.
        fenced: Brokers that keep their replicas but receive no new ones.
        cordoned: Brokers that receive no replicas, and lose those of every partition that moves.
            The controller rejects a new assignment that names a cordoned broker.
        receivers: The only brokers that may receive replicas, or None for all.
        last_resort: Brokers that receive a replica only if no other broker can take it, or if the
            partition would otherwise span fewer racks.
        other_replicas: The number of replicas of other partitions on each broker, to break ties.
        balance: Whether existing replicas also move. They move until each partition spans as many
            racks as possible and no broker has two replicas more than another that could take one.
    """
    active = racks.keys() - {*fenced, *cordoned}
    eligible = active if receivers is None else active.intersection(receivers)

    def place(
        given: Mapping[TopicPartition, PartitionPlacement],
    ) -> dict[TopicPartition, list[int]]:
        layout = _Layout(given, racks, eligible, last_resort, other_replicas or {})
        layout.resize(spread=balance)
        layout.balance_replicas(may_copy=balance)
        return layout.replicas

    replicas = place(partitions)
    if on_cordoned := {
        p: _off_cordoned(was, replicas[p], racks, cordoned, len(eligible))
        for p, was in partitions.items()
        if not was.is_pinned and any(broker in cordoned for broker in was.replicas)
    }:
        replicas = place({**partitions, **on_cordoned})
    kept, changed = [], []
    for p, was in partitions.items():
        if replicas[p] != list(was.replicas):
            changed.append(replicas[p])
        elif balance and not on_cordoned.get(p, was).is_pinned:
            kept.append(replicas[p])
    balance_leaders(replicas.values(), [*kept, *changed], active)
    spread_successors(
        [(each, each != list(partitions[p].replicas)) for p, each in replicas.items()], active
    )
    return replicas


def _off_cordoned(
    was: PartitionPlacement,
    wanted: Sequence[int],
    brokers: Collection[int],
    cordoned: Collection[int],
    eligible_count: int,
) -> PartitionPlacement:
    """Take a partition off its cordoned brokers if it is to move to `wanted`, or else pin it."""
    must_move = len(was.replicas) != was.replication_factor or any(
        broker not in brokers for broker in was.replicas
    )
    can_move = was.replication_factor <= eligible_count
    if must_move or (can_move and set(wanted) != set(was.replicas)):
        return was._replace(replicas=[b for b in was.replicas if b not in cordoned])
    return was._replace(is_pinned=True)


class _Layout:
    """A replica assignment that is being computed, with the load that it puts on each broker."""

    def __init__(
        self,
        partitions: Mapping[TopicPartition, PartitionPlacement],
        racks: Mapping[int, str | None],
        eligible: Collection[int],
        last_resort: Collection[int],
        other_replicas: Mapping[int, int],
    ) -> None:
        self._partitions = {p: was for p, was in partitions.items() if not was.is_pinned}
        # Treat each broker without a rack as a separate rack.
        self._racks = {broker: broker if rack is None else rack for broker, rack in racks.items()}
        self._eligible = sorted(eligible)
        self._last_resort = set(last_resort)
        self._other = other_replicas
        self._draw = Random(0).random
        self._counts: defaultdict[int, int] = defaultdict(int)
        self._topic_counts: defaultdict[tuple[str, int], int] = defaultdict(int)
        self._shared: defaultdict[int, defaultdict[int, int]] = defaultdict(
            lambda: defaultdict(int)
        )
        """The number of partitions that two brokers have in common."""
        self.replicas: dict[TopicPartition, list[int]] = {}
        for topic_partition, was in partitions.items():
            replicas = self.replicas[topic_partition] = []
            for broker in was.replicas:
                if was.is_pinned or broker in racks:
                    self._count(topic_partition, broker, 1)
                    replicas.append(broker)

    def resize(self, *, spread: bool) -> None:
        """Give each partition its replication factor. If `spread` is true, also replace replicas
        that share a rack although another rack is available.
        """
        rack_count = len({self._racks[broker] for broker in self._eligible}) if spread else 0
        for topic_partition in self._partitions:
            self._shrink(topic_partition, rack_count)
        for topic_partition, was in self._partitions.items():
            while len(self.replicas[topic_partition]) < was.replication_factor:
                self._grow(topic_partition)

    def _shrink(self, topic_partition: TopicPartition, rack_count: int) -> None:
        """Remove the replicas that exceed a partition's replication factor, and those that keep it
        from spanning `rack_count` racks.
        """
        replicas, was = self.replicas[topic_partition], self._partitions[topic_partition]

        def in_rack(broker: int) -> int:
            return sum(self._racks[each] == self._racks[broker] for each in replicas)

        def drop_one_of(brokers: Iterable[int]) -> None:
            broker = min(
                brokers,
                key=lambda b: (
                    b in was.in_sync,
                    in_rack(b) == 1,
                    -self._counts[b],
                    b == replicas[0],
                ),
            )
            replicas.remove(broker)
            self._count(topic_partition, broker, -1)

        while len(replicas) > was.replication_factor:
            drop_one_of(replicas)
        may_share = max(0, was.replication_factor - rack_count)
        while len(replicas) - len({self._racks[broker] for broker in replicas}) > may_share:
            drop_one_of(broker for broker in replicas if in_rack(broker) > 1)

    def _grow(self, topic_partition: TopicPartition) -> None:
        """Add one replica to a partition. Raises OperationError if no broker can take it."""
        replicas = self.replicas[topic_partition]
        used = [self._racks[broker] for broker in replicas]
        ranks = {
            broker: (
                used.count(self._racks[broker]),
                broker in self._last_resort,
                self._counts[broker],
            )
            for broker in self._eligible
            if broker not in replicas
        }
        if not ranks:
            factor = self._partitions[topic_partition].replication_factor
            raise OperationError(
                f"{partition_name(topic_partition)} needs {counted(factor, 'replica')}, but "
                f"can use only {counted(len(replicas), 'broker')}"
            )
        best = min(ranks.values())
        chosen = min(
            (broker for broker, rank in ranks.items() if rank == best),
            key=lambda b: (*self._crowding(topic_partition, b), self._other.get(b, 0)),
        )
        self._count(topic_partition, chosen, 1)
        replicas.append(chosen)

    def balance_replicas(self, *, may_copy: bool) -> None:
        """Move replicas from the most loaded brokers to the least loaded ones.

        If `may_copy` is false, only make changes that require no additional data to be copied.
        """
        held, load = self._queues(), self._counts.__getitem__
        wanted = [broker for broker in self._eligible if broker not in self._last_resort]
        targets = {source: list(wanted) for source in self._eligible}
        is_changing = True
        while is_changing:
            is_changing, sources = False, list(self._eligible)
            while sources:
                source = max(sources, key=load)
                # With a fixed order of equal targets, each source would always fill the same ones.
                target = min(targets[source], key=lambda b: load(b) + self._draw(), default=source)
                if load(source) - load(target) < 2:
                    sources.remove(source)
                elif moved := self._take_movable(held[source], source, target, may_copy=may_copy):
                    self._move(moved, source, target)
                    held[target].appendleft(moved)
                    is_changing = True
                else:
                    targets[source].remove(target)

    def _queues(self) -> defaultdict[int, deque[TopicPartition]]:
        """Return the partitions of each broker in the order in which it should give them up.

        Replicas that are new on the broker come first, because they must be copied anyway. The
        others alternate between the topics. Each broker has its own order, or else the brokers
        would give up the same partitions and those would meet again on the new brokers.
        """
        draw = self._draw
        by_topic: defaultdict[tuple[int, str], list[TopicPartition]] = defaultdict(list)
        for topic_partition in self._partitions:
            for broker in self.replicas[topic_partition]:
                by_topic[broker, topic_partition.topic].append(topic_partition)
        turns: defaultdict[int, dict[TopicPartition, float]] = defaultdict(dict)
        for (broker, _), members in by_topic.items():
            for rank, each in enumerate(sorted(members, key=lambda _: draw())):
                is_old = broker in self._partitions[each].replicas
                turns[broker][each] = is_old + (rank + draw()) / len(members)
        return defaultdict(
            deque, {b: deque(sorted(each, key=each.__getitem__)) for b, each in turns.items()}
        )

    def _take_movable(
        self, held: deque[TopicPartition], source: int, target: int, *, may_copy: bool
    ) -> TopicPartition | None:
        """Remove a partition from the queue `held` whose replica can move from the broker `source`
        to the broker `target`, and return it. Return None if there is none.

        The move must not put more of the partition's replicas on one rack. Unless `may_copy` is
        true, it must not require additional data to be copied.
        """
        racks = self._racks

        def needs_copy(topic_partition: TopicPartition) -> bool:
            was = self._partitions[topic_partition]
            return source in was.replicas and target not in was.in_sync

        def can_move(topic_partition: TopicPartition) -> bool:
            replicas = self.replicas[topic_partition]
            if target in replicas or (not may_copy and needs_copy(topic_partition)):
                return False
            if target in self._partitions[topic_partition].damaged:
                return False
            if racks[source] == racks[target]:
                return True
            used = [racks[broker] for broker in replicas]
            return used.count(racks[target]) < used.count(racks[source])

        def cost(topic_partition: TopicPartition) -> tuple[bool, float, int]:
            topic, to, away = topic_partition.topic, self._shared[target], self._shared[source]
            on_target, on_source = (self._topic_counts[topic, each] for each in (target, source))
            return (
                needs_copy(topic_partition),
                # With a difference in place of this ratio, large topics would crowd out small ones.
                (on_target + 0.5) / (on_source - 0.5),
                sum(to[b] - away[b] for b in self.replicas[topic_partition] if b != source),
            )

        skipped = next((index for index, each in enumerate(held) if can_move(each)), None)
        if skipped is None:
            return None
        held.rotate(-skipped)
        candidates = islice(held, _CANDIDATES if len(held) < _LONG_QUEUE else 2)
        chosen = min(filter(can_move, candidates), key=cost)
        held.remove(chosen)
        if held and needs_copy(held[0]):
            held.rotate(-1)  # Otherwise the poor candidates would collect at the front.
        return chosen

    def _move(self, topic_partition: TopicPartition, source: int, target: int) -> None:
        replicas = self.replicas[topic_partition]
        position = replicas.index(source)
        del replicas[position]
        self._count(topic_partition, source, -1)
        self._count(topic_partition, target, 1)
        replicas.insert(position, target)

    def _count(self, topic_partition: TopicPartition, broker: int, change: int) -> None:
        """Account for a replica that is about to be added, or that has just been removed."""
        self._counts[broker] += change
        self._topic_counts[topic_partition.topic, broker] += change
        for other in self.replicas[topic_partition]:
            self._shared[broker][other] += change
            self._shared[other][broker] += change

    def _crowding(self, topic_partition: TopicPartition, broker: int) -> tuple[int, int]:
        """Return how many replicas of a partition's topic a broker has, and how many partitions it
        has in common with the partition's replicas.
        """
        shared = sum(self._shared[broker][other] for other in self.replicas[topic_partition])
        return self._topic_counts[topic_partition.topic, broker], shared
