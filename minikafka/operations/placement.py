"""Computes replica placements that copy as little data as possible.

The algorithm is deterministic and performs no I/O (ADR 43).
"""

from __future__ import annotations

from collections import Counter, deque
from collections.abc import Collection, Iterable, Mapping, Sequence
from itertools import permutations
from typing import NamedTuple

from minikafka.operations.errors import OperationError
from minikafka.operations.topics import partition_name
from minikafka.wording import counted
from minikafka_client import TopicPartition


class PartitionPlacement(NamedTuple):
    """The input for placing one partition: its current replicas, with the preferred leader first,
    and the replication factor that it should have.
    """

    replicas: Sequence[int]
    in_sync: Collection[int]
    replication_factor: int


def place_replicas(
    partitions: Mapping[TopicPartition, PartitionPlacement],
    racks: Mapping[int, str | None],
    *,
    fenced: Collection[int] = (),
    other_replicas: Mapping[int, int] | None = None,
    balance: bool = False,
) -> dict[TopicPartition, list[int]]:
    """Compute a new replica assignment for each partition. Raises OperationError if there are too
    few brokers.

    `racks` maps each eligible broker to its rack. Brokers in `fenced` keep their replicas but
    receive no new ones. A new replica goes to the rack that the partition uses least. Ties go to
    the broker with the fewest of these partitions, and then to the one with the fewest replicas of
    other partitions (`other_replicas`).

    If `balance` is true, existing replicas also move. They move until each partition spans as many
    racks as possible and no broker has two replicas more than another broker that could accept one.
    """
    layout = _Layout(partitions, racks, fenced, other_replicas or {})
    for topic_partition in partitions:
        layout.shrink(topic_partition, spread=balance)
    for topic_partition in partitions:
        layout.grow(topic_partition)
    layout.balance_replicas(may_copy=balance)
    replicas = layout.replicas
    changed = [p for p, was in partitions.items() if balance or replicas[p] != list(was.replicas)]
    layout.balance_leaders(changed)
    return replicas


class _Layout:
    """A replica assignment that is being computed, with the number of replicas on each broker."""

    def __init__(
        self,
        partitions: Mapping[TopicPartition, PartitionPlacement],
        racks: Mapping[int, str | None],
        fenced: Collection[int],
        other_replicas: Mapping[int, int],
    ) -> None:
        self._partitions = partitions
        # Treat each broker without a rack as a separate rack.
        self._racks = {broker: broker if rack is None else rack for broker, rack in racks.items()}
        self._eligible = sorted(racks.keys() - set(fenced))
        self._other = other_replicas
        self.replicas = {
            topic_partition: [broker for broker in was.replicas if broker in racks]
            for topic_partition, was in partitions.items()
        }
        self._counts = Counter(broker for each in self.replicas.values() for broker in each)

    def shrink(self, topic_partition: TopicPartition, *, spread: bool) -> None:
        """Remove the replicas that exceed a partition's target replication factor. If `spread` is
        true, also remove replicas that share a rack although another rack is available.
        """
        replicas, was = self.replicas[topic_partition], self._partitions[topic_partition]
        rack_count = min(was.replication_factor, len({self._racks[b] for b in self._eligible}))

        def need(broker: int) -> tuple[bool, bool, int, bool]:
            is_alone = self._replicas_in_rack(replicas, broker) == 1
            return broker in was.in_sync, is_alone, -self._counts[broker], broker == replicas[0]

        while len(replicas) > was.replication_factor:
            self._drop(replicas, min(replicas, key=need))
        may_share = was.replication_factor - rack_count
        while spread and len(replicas) - self._rack_count(replicas) > may_share:
            crowded = [
                broker for broker in replicas if self._replicas_in_rack(replicas, broker) > 1
            ]
            self._drop(replicas, min(crowded, key=need))

    def grow(self, topic_partition: TopicPartition) -> None:
        """Add brokers to a partition's planned replica list until it reaches its replication
        factor.

        Raises OperationError if there are too few brokers.
        """
        replicas, factor = (
            self.replicas[topic_partition],
            self._partitions[topic_partition].replication_factor,
        )
        while len(replicas) < factor:
            free = [broker for broker in self._eligible if broker not in replicas]
            if not free:
                raise OperationError(
                    f"{partition_name(topic_partition)} needs {counted(factor, 'replica')}, but "
                    f"can use only {counted(len(replicas), 'broker')}"
                )
            chosen = min(free, key=lambda b: (self._replicas_in_rack(replicas, b), *self._load(b)))
            replicas.append(chosen)
            self._counts[chosen] += 1

    def balance_replicas(self, *, may_copy: bool) -> None:
        """Even out a planned replica assignment by moving replicas from the most loaded brokers to
        the least loaded ones.

        If `may_copy` is false, only make changes that require no additional data to be copied.
        """
        sizes = Counter(topic_partition.topic for topic_partition in self.replicas)

        def move_priority(topic_partition: TopicPartition, broker: int) -> tuple[bool, float]:
            """Return the sort key that decides which of a broker's replicas to reassign first.

            Replicas that are new on the broker come first, because they must be copied anyway. The
            others are ordered so that the reassignments are spread evenly over the topics.
            """
            return broker in self._partitions[
                topic_partition
            ].replicas, topic_partition.partition / sizes[topic_partition.topic]

        held = {
            broker: deque(
                sorted(
                    (
                        topic_partition
                        for topic_partition, each in self.replicas.items()
                        if broker in each
                    ),
                    key=lambda topic_partition: move_priority(topic_partition, broker),
                )
            )
            for broker in self._eligible
        }
        barred: set[tuple[int, int]] = set()
        while pairs := [
            (source, target)
            for source, target in permutations(self._eligible, 2)
            if self._counts[source] - self._counts[target] > 1 and (source, target) not in barred
        ]:
            source, target = max(pairs, key=lambda p: self._counts[p[0]] - self._counts[p[1]])
            topic_partition = self._take_movable(held[source], source, target, may_copy=may_copy)
            if topic_partition is None:
                barred.add((source, target))
                continue
            replicas = self.replicas[topic_partition]
            replicas[replicas.index(source)] = target
            held[target].appendleft(topic_partition)
            self._counts.update({source: -1, target: 1})

    def balance_leaders(self, topic_partitions: Sequence[TopicPartition]) -> None:
        """Reorder the partitions' replicas to balance the preferred leaders.

        This copies no data.
        """
        leads = Counter(replicas[0] for replicas in self.replicas.values())
        is_changing = True
        while is_changing:
            is_changing = False
            for topic_partition in topic_partitions:
                replicas = self.replicas[topic_partition]
                able = [broker for broker in replicas if broker in self._eligible]
                chosen = min(able, key=leads.__getitem__, default=replicas[0])
                if leads[replicas[0]] - leads[chosen] > 1:
                    leads.update({replicas[0]: -1, chosen: 1})
                    replicas.remove(chosen)
                    replicas.insert(0, chosen)
                    is_changing = True

    def _take_movable(
        self, held: deque[TopicPartition], source: int, target: int, *, may_copy: bool
    ) -> TopicPartition | None:
        """Find the first partition in the queue `held` whose replica can move from the broker
        `source` to the broker `target`. Remove it from the queue and return it, or return None.

        The move must not reduce the number of racks that the partition spans. Unless `may_copy` is
        true, it must not require additional data to be copied.
        """
        for _ in range(len(held)):
            topic_partition = held.popleft()
            replicas, was = self.replicas[topic_partition], self._partitions[topic_partition]
            is_allowed = may_copy or source not in was.replicas or target in was.in_sync
            moved = [target if broker == source else broker for broker in replicas]
            keeps_racks = self._rack_count(moved) >= self._rack_count(replicas)
            if is_allowed and target not in replicas and keeps_racks:
                return topic_partition
            held.append(topic_partition)
        return None

    def _drop(self, replicas: list[int], broker: int) -> None:
        replicas.remove(broker)
        self._counts[broker] -= 1

    def _load(self, broker: int) -> tuple[int, int]:
        return self._counts[broker], self._other.get(broker, 0)

    def _replicas_in_rack(self, replicas: Iterable[int], broker: int) -> int:
        """Return how many of the given replicas are in the same rack as `broker`."""
        return sum(self._racks[each] == self._racks[broker] for each in replicas)

    def _rack_count(self, replicas: Iterable[int]) -> int:
        return len({self._racks[broker] for broker in replicas})
