"""A step-by-step demonstration for the console in which all brokers of one rack fail together."""

from collections.abc import Mapping, Sequence
from typing import Final

from minikafka.console.what_if.script import (
    Requirement,
    Scene,
    Step,
    Steps,
    brokers,
    listed,
    why_elected,
)
from minikafka.console.what_if.stage import Stage
from minikafka_client import PartitionInfo, TopicPartition

_PARTITIONS: Final = 4
_REQUIREMENT: Final = Requirement(
    "needs four brokers in three racks",
    "This scene needs a broker.rack on every broker, and at least three racks. One rack must have "
    "two or more brokers, of which at most one is a voter.",
)


def _victims(racks: Mapping[int, str | None], voters: Sequence[int]) -> list[int]:
    """Return the brokers of a rack that can hold two replicas, and whose loss leaves the quorum its
    majority. Return an empty list if the cluster is unsuitable.
    """
    names = dict.fromkeys(racks.values())
    if len(names) < 3 or not all(names):
        return []
    for name in names:
        nodes = sorted(node for node, rack in racks.items() if rack == name)
        if len(nodes) > 1 and 2 * len({*nodes} & {*voters}) < len(voters):
            return nodes
    return []


def _partitions(stage: Stage) -> dict[TopicPartition, PartitionInfo]:
    own = (stage.topic, stage.second_topic)
    return {name: each for name, each in stage.seen.partitions.items() if name.topic in own}


async def _write_everywhere(stage: Stage) -> None:
    """Send a record to every partition, and wait for the results."""
    clients = stage.clients
    patient = await clients.producer("all")
    # The reader should not have to wait two minutes for a write that cannot succeed.
    impatient = await clients.producer("all", delivery_timeout_ms=2500)
    for name, partition in _partitions(stage).items():
        clients.probe(patient if partition.leader >= 0 else impatient, name)
    await stage.until("every write has ended", lambda: "waiting" not in clients.probes.values())


async def _play(stage: Stage) -> Steps:
    victims, placed, by_hand = _victims(stage.racks, stage.voters), stage.topic, stage.second_topic
    rack, pair = stage.racks[victims[0]], victims[:2]
    stage.shows_racks = True
    await stage.place_topic(_PARTITIONS)
    yield Step(
        "The controller spreads replicas over racks",
        f"Each broker names its rack in the setting broker.rack, and {brokers(victims)} share rack "
        f"{rack}. We created the topic {placed} with three replicas per partition, and let the "
        "controller place them. Each row is a partition, and each number is a broker that holds a "
        "replica. The star marks the leader. No partition has two replicas in one rack.",
        "Assign a second topic by hand",
    )
    await stage.create_topic([pair, pair[::-1]], min_in_sync=1, name=by_hand)
    await _write_everywhere(stage)
    yield Step(
        "A topic in a single rack",
        f"For {by_hand}, we chose the replicas ourselves: {brokers(pair)}. Kafka accepts such an "
        "assignment without checking the racks. The topic would survive the failure of either "
        "broker, and nothing looks wrong: every partition has acknowledged a write with acks=all.",
        f"Kill every broker in rack {rack}",
    )

    before = {number: stage.partition(number).leader for number in range(_PARTITIONS)}
    stage.clients.probes.clear()
    for node in victims:
        await stage.inject_fault(node, "kill")
    await stage.until(
        "the controller has fenced the rack",
        lambda: (
            {*victims}.isdisjoint(stage.seen.live)
            and all(stage.partition(number).leader not in (-1, *victims) for number in before)
        ),
    )
    moved = [number for number, leader in before.items() if leader in victims]
    elections = [
        f"For example, partition {n} needed a new leader. {why_elected(stage.partition(n))}"
        for n in moved
    ]
    await _write_everywhere(stage)
    yield Step(
        f"Rack {rack} is lost",
        f"Each partition of {placed} still has two replicas in the ISR, which satisfies its "
        f"min.insync.replicas=2, so it stays writable. {' '.join(elections[:1])} The partitions of "
        f"{by_hand} have no replica left. They have no leader, so writes fail and nothing can be "
        "read. More replicas in the same rack would not have helped.",
        f"Restart {brokers(victims)}",
    )

    stage.clients.probes.clear()
    for node in victims:
        await stage.restore(node)
    await stage.until(
        "every replica is in sync",
        lambda: all({*each.isr} == {*each.replicas} for each in _partitions(stage).values()),
    )
    await _write_everywhere(stage)
    yield Step(
        "The rack returns",
        f"Brokers {listed(victims)} have caught up, and every partition is writable again. The "
        f"topic {by_hand} was offline for the whole outage. If the rack's disks had been "
        f"destroyed, its records would be gone, while {placed} would have lost nothing.",
    )


RACK_FAILS: Final = Scene(
    "rack-fails",
    "A rack fails",
    "Several servers fail at once. It is the placement of the copies, and not only their number, "
    "that decides what keeps working.",
    None,
    _play,
    lambda _: 4,
    (
        "Set broker.rack on every broker, and let the controller place the replicas. With three "
        "racks, three replicas and min.insync.replicas=2, any one rack can fail.",
        "Spread the voters over the racks too. New leaders could be elected here only because most "
        "voters were outside the failed rack.",
    ),
    brokers=4,
    prologue="leader, ISR, acks=all, fenced, voter",
    check_racks=lambda racks, voters: None if _victims(racks, voters) else _REQUIREMENT,
)
