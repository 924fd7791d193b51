"""Compares two snapshots of the cluster topology and describes each change as a timeline event.

The explanation of an event states only what the two snapshots show about its cause.
"""

from collections.abc import Iterator
from typing import Final

from minikafka.console.watching.history import NAMED, TimelineEvent, Tone
from minikafka.console.watching.topology import Topology
from minikafka.operations.topics import partition_name
from minikafka.text.wording import counted, some_of
from minikafka_client import PartitionInfo, TopicPartition

_NO_CONTROLLER: Final = (
    "Electing a controller requires a majority of the voters. Until a controller is elected, "
    "partition leaders and ISRs cannot change."
)

_Change = tuple[Tone, str, str]
"""Describes one change to a partition for the timeline. It holds the tone (the style in which the
event is displayed), a text in which `{}` stands for the partition names, and an explanation.
"""


def changes_between(old: Topology, new: Topology) -> Iterator[TimelineEvent]:
    """Yield a timeline event for each difference between two snapshots of the cluster topology. An
    event that causes other events is yielded before them.

    Partitions that changed in the same way share one event.
    """
    yield from _of_responsiveness(old, new)
    yield from _of_the_quorum(old, new)
    yield from _of_fencing(old, new)
    ids = [{(name, each.topic_id) for name, each in side.topics.items()} for side in (old, new)]
    for verb, topics in (("deleted", ids[0] - ids[1]), ("created", ids[1] - ids[0])):
        if topics:
            text = f"Topic {verb}: {{}}."
            yield TimelineEvent("info", text, "", {name: [name] for name, _ in topics})
    lasting = {name for name, _ in ids[0] & ids[1]}
    alike: dict[_Change, dict[str, list[str]]] = {}
    for topic_partition, now in new.partitions.items():
        # The reported state can change alone, when a controller catches up with an outage.
        if topic_partition.topic in lasting and (
            old.partitions.get(topic_partition) != now
            or (old.unresponsive and old.reported(topic_partition) != new.reported(topic_partition))
        ):
            for change in _of_a_partition(old, new, topic_partition):
                subjects = alike.setdefault(change, {})
                subjects.setdefault(topic_partition.topic, []).append(
                    partition_name(topic_partition)
                )
    for change, subjects in alike.items():
        yield TimelineEvent(*change, subjects)


def _of_responsiveness(old: Topology, new: Topology) -> Iterator[TimelineEvent]:
    for broker in sorted(new.unresponsive - old.unresponsive):
        why = (
            "There is no controller to fence the broker, so the metadata still lists it as running."
            if new.has_lost_quorum
            else "The controller has not fenced the broker. Either the broker has just failed, or "
            "only the console cannot reach it."
        )
        yield TimelineEvent("bad", f"Broker {broker} does not respond.", why)
    for broker in sorted(old.unresponsive - new.down):
        yield TimelineEvent("good", f"Broker {broker} responds again.")


def _of_the_quorum(old: Topology, new: Topology) -> Iterator[TimelineEvent]:
    before, now = old.quorum, new.quorum
    if now is None:
        if new.has_lost_quorum and not old.has_lost_quorum:
            voters = [each.replica_id for each in before.voters] if before else []
            down = [str(each) for each in sorted(new.down.intersection(voters))]
            cause = f"Of {counted(len(voters), 'voter')}, these are down: {some_of(down, NAMED)}. "
            why = (cause if down else "") + _NO_CONTROLLER
            yield TimelineEvent("bad", "No active controller is responding.", why)
    elif before is None or before.leader_epoch != now.leader_epoch:
        if before is None:
            why = "A majority of the voters can reach each other and has elected this node."
        elif before.leader_id == now.leader_id:
            why = f"The voters ended epoch {before.leader_epoch} and elected the same node again."
        else:
            why = f"The voters elected this node to replace node {before.leader_id}."
        text = f"Node {now.leader_id} is the active controller, in epoch {now.leader_epoch}."
        yield TimelineEvent("info", text, why)


def _of_fencing(old: Topology, new: Topology) -> Iterator[TimelineEvent]:
    for broker in sorted(set(old.live) - set(new.live)):
        cause = "It had stopped responding, and the" if broker in old.unresponsive else "The"
        why = (
            f"{cause} controller no longer counts it as running, so clients are not directed to "
            f"its {counted(old.replica_counts[broker], 'replica')}."
        )
        yield TimelineEvent("bad", f"Broker {broker} is fenced.", why)
    for broker in sorted(set(new.live) - set(old.live)):
        why = (
            "The broker sends heartbeats to the controller and has caught up with the metadata log."
        )
        yield TimelineEvent("good", f"Broker {broker} is unfenced.", why)


def _of_a_partition(old: Topology, new: Topology, name: TopicPartition) -> Iterator[_Change]:
    if name not in old.partitions:
        yield "info", "Partition added: {}.", ""
        return
    before, now = old.reported(name), new.reported(name)
    if set(before.replicas) != set(now.replicas):
        yield "info", "The replica assignment of {} has changed.", ""
    for broker in sorted(set(before.isr) - set(now.isr)):
        cause = _absence(old, new, now, broker) or (
            f"Broker {broker} is not fenced, but it did not catch up with the leader within "
            "replica.lag.time.max.ms."
        )
        why = (
            f"{cause} The leader can now advance the high watermark without waiting for that "
            "broker."
        )
        yield "warn", f"Broker {broker} has left the ISR of {{}}.", why
    leader = new.partitions[name].leader
    if leader != old.partitions[name].leader:
        if leader < 0:
            yield "bad", "No leader for {}.", _why_leaderless(new, now)
        else:
            tone, why = _why_elected(old, new, before, now)
            yield tone, f"Broker {leader} now leads {{}}.", why
    for broker in sorted(set(now.isr) - set(before.isr) - {now.leader}):
        why = f"Broker {broker} has fetched all records up to the leader's high watermark."
        yield "good", f"Broker {broker} has joined the ISR of {{}}.", why


def _absence(old: Topology, new: Topology, now: PartitionInfo, broker: int) -> str | None:
    """Return a sentence that explains why a broker can no longer serve its replica of a partition.
    Return None if the broker still appears able to serve it.
    """
    if broker not in now.replicas:
        return f"A reassignment removed the replica from broker {broker}."
    if broker not in new.live:
        return f"Broker {broker} was fenced."
    if broker in new.unresponsive:
        return f"Broker {broker} does not respond."
    if broker in now.offline_replicas:
        return f"The replica on broker {broker} is offline."
    if broker not in now.isr and old.leader_counts[broker] and not new.leader_counts[broker]:
        return f"Broker {broker} gave up all its leaderships, as it does when it shuts down."
    return None


def _why_leaderless(new: Topology, now: PartitionInfo) -> str:
    if now.leader >= 0:
        successor = "there is no controller to replace it"
        outlook = successor if new.has_lost_quorum else "the controller has not replaced it"
        return f"The leader, broker {now.leader}, does not respond, and {outlook}."
    unavailable = new.down.union(now.offline_replicas)
    if running := [f"broker {each}" for each in now.replicas if each not in unavailable]:
        return (
            f"The replicas that are still running (on {some_of(running, NAMED)}) are not in the "
            "ISR, so they may lack committed records."
        )
    return "Every replica is offline."


def _why_elected(
    old: Topology, new: Topology, before: PartitionInfo, now: PartitionInfo
) -> tuple[Tone, str]:
    leader = now.leader
    if leader == before.leader:
        return "good", f"Broker {leader} was never replaced as the leader, and it responds again."
    if before.leader < 0 and (leader in old.down or leader in before.offline_replicas):
        return "good", f"There was no leader until broker {leader} returned."
    if leader not in before.isr:
        return "warn", (
            f"Broker {leader} was not in the ISR at the last poll. If this was an unclean "
            "election, any committed records that it lacks are lost."
        )
    if before.leader < 0:
        cause = "There was no leader."
    elif absence := _absence(old, new, now, before.leader):
        cause = absence
    elif leader == now.replicas[0]:
        cause = f"Broker {before.leader} handed the leadership back to the preferred leader."
    else:
        cause = f"Broker {before.leader} gave up the leadership."
    why = f"{cause} Broker {leader} was in the ISR, so it has every committed record."
    candidates = [each for each in now.replicas if each in now.isr]
    if len(candidates) > 1 and leader == candidates[0] != now.replicas[0]:
        why += " Of the remaining ISR, it comes first in the list of replicas."
    return "info", why
