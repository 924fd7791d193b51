"""Two example assignors, for groups whose members all subscribe to the same topics."""

from collections.abc import Mapping

from minikafka_client import TopicPartition
from minikafka_client.assignors import Assignment, Assignor, Counts, Members


def by_capacity(capacity: int) -> Assignor:
    """Return an assignor that gives each member partitions in proportion to its capacity."""

    def assign(members: Members, counts: Counts) -> Assignment:
        capacities = {name: int(each.user_data or 1) for name, each in members.items()}
        shares: Assignment = {name: [] for name in sorted(members)}
        for topic, count in sorted(counts.items()):
            for index in range(count):
                taker = min(shares, key=lambda name: (len(shares[name]) + 1) / capacities[name])
                shares[taker].append(TopicPartition(topic, index))
        return shares

    return Assignor("by-capacity", assign, user_data=lambda: b"%d" % capacity)


def by_traffic(traffic: Mapping[TopicPartition, float]) -> Assignor:
    """Return an assignor that gives the busiest partitions to the least loaded members first."""

    def assign(members: Members, counts: Counts) -> Assignment:
        partitions = [TopicPartition(topic, n) for topic in counts for n in range(counts[topic])]
        shares: Assignment = {name: [] for name in members}
        loads = dict.fromkeys(sorted(members), 0.0)
        for partition in sorted(partitions, key=lambda each: -traffic.get(each, 1)):
            taker = min(loads, key=lambda name: loads[name])
            shares[taker].append(partition)
            loads[taker] += traffic.get(partition, 1)
        return shares

    return Assignor("by-traffic", assign)
