"""Describes what does not work in a cluster that lacks a controller or partition leaders."""

from collections.abc import Iterator, Sequence
from typing import Final, NamedTuple

from minikafka.console.watching.history import NAMED
from minikafka.console.watching.topology import Topology
from minikafka.operations.topics import partition_name
from minikafka.protocol.topic_names import (
    CONSUMER_OFFSETS_TOPIC,
    SHARE_GROUP_STATE_TOPIC,
    TRANSACTION_STATE_TOPIC,
)
from minikafka.text.wording import counted, some_of
from minikafka_client import ClientError, TopicPartition

_STORED_IN: Final = {
    CONSUMER_OFFSETS_TOPIC: ("groups", "rebalance or commit offsets, and cannot be listed"),
    TRANSACTION_STATE_TOPIC: ("transactions", "begin, commit or abort, and cannot be listed"),
    SHARE_GROUP_STATE_TOPIC: ("share groups", "receive or acknowledge records"),
}
"""For each internal topic, what it stores, and what these cannot do while it is unavailable."""


class Failure(NamedTuple):
    """One problem during a cluster outage. `problem` is a sentence that says what has failed, and
    `effect` is a sentence that says what no longer works as a result.
    """

    problem: str
    effect: str


def unreachable(error: ClientError) -> list[Failure]:
    """Return the failure to display when the console cannot fetch metadata from any broker."""
    problem = "No broker responds." if error.retriable else "The cluster rejects the console."
    reason = str(error).rstrip(".")
    return [
        Failure(
            problem,
            f"The cluster's state is unknown, and any data shown is out of date ({reason}).",
        )
    ]


def failures_of(topology: Topology) -> list[Failure]:
    """Return the cluster's current failures. Causes, such as brokers that are down, come before
    their effects, such as partitions without a leader.

    The list is empty if there is a controller and every partition has a leader that responds, even
    if some brokers are down.
    """
    failures = [*_of_the_quorum(topology), *_of_partitions(topology)]
    if failures and topology.down:
        down = [str(each) for each in sorted(topology.down)]
        subject = f"Brokers {some_of(down, NAMED)} are" if len(down) > 1 else f"Broker {down[0]} is"
        failures.insert(0, Failure(f"{subject} down or unreachable.", ""))
    return failures


def _of_the_quorum(topology: Topology) -> Iterator[Failure]:
    if topology.has_lost_quorum:
        yield Failure(
            "The metadata quorum has no active controller.",
            "Until a majority of the voters is running, no leader can be elected, and topics, "
            "configs and ACLs cannot be changed.",
        )


def _of_partitions(topology: Topology) -> Iterator[Failure]:
    offline = [name for name, each in topology.partitions.items() if each.leader < 0]
    stalled = topology.stalled
    if own := _without_internal(offline):
        yield Failure(
            f"No leader for {_count(offline, own)}.",
            f"Clients cannot write to or read from {some_of(own, NAMED)}.",
        )
    if own := _without_internal(stalled):
        yield Failure(
            f"Records cannot be committed in {_count(stalled, own)}.",
            f"Writes with acks=all to {some_of(own, NAMED)} fail, and consumers get no new "
            "records.",
        )
    for topic, (stored, actions) in _STORED_IN.items():
        if count := sum(each.topic == topic for each in offline):
            total = len(topology.topics[topic].partitions)
            yield Failure(
                f"{'All' if count == total else 'Some'} {stored} have no coordinator.",
                f"They cannot {actions}.",
            )
        elif any(each.topic == topic for each in stalled):
            yield Failure(
                f"The progress of {stored} cannot be saved.",
                f"Records cannot be committed in {topic}.",
            )


def _count(affected: Sequence[TopicPartition], own: Sequence[str]) -> str:
    """Count internal partitions too, as the cluster's page does, and say how many they are."""
    internal = len(affected) - len(own)
    part = f", including {internal:,} of internal topics" if internal else ""
    return counted(len(affected), "partition") + part


def _without_internal(topic_partitions: Sequence[TopicPartition]) -> list[str]:
    return [partition_name(each) for each in topic_partitions if each.topic not in _STORED_IN]
