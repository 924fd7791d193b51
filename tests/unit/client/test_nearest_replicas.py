"""Tests how a consumer remembers the preferred read replica of a partition."""

from minikafka_client.consumer.nearest import NO_NODE, NearestReplicas
from minikafka_client.fetched import TopicPartition

PARTITION = TopicPartition("orders", 0)
OTHER = TopicPartition("orders", 1)


class Clock:
    now_s = 100.0


def test_preferred_replica_expires() -> None:
    clock = Clock()
    nearest = NearestReplicas(300, lambda: clock.now_s)
    assert nearest.of(PARTITION) == NO_NODE
    nearest.advise(PARTITION, 2)
    assert (nearest.of(PARTITION), nearest.of(OTHER)) == (2, NO_NODE)
    clock.now_s += 299
    assert nearest.of(PARTITION) == 2
    clock.now_s += 1
    assert nearest.of(PARTITION) == NO_NODE


def test_forget_clears_the_preferred_replica() -> None:
    nearest = NearestReplicas(300, lambda: 0.0)
    nearest.advise(PARTITION, 0)
    assert nearest.of(PARTITION) == 0
    nearest.forget(PARTITION)
    assert nearest.of(PARTITION) == NO_NODE
