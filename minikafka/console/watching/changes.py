"""Compares two snapshots of the cluster topology and describes each change as a timeline event."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from minikafka.console.watching.history import TimelineEvent, Tone
from minikafka.console.watching.topology import Topology
from minikafka.operations.topics import partition_name
from minikafka_client import PartitionInfo

_FENCED: Final = (
    "The broker has shut down, or the controller no longer receives its heartbeats. A fenced "
    "broker leads no partitions, and clients are not directed to it."
)
_UNFENCED: Final = (
    "The broker is sending heartbeats to the controller again and has caught up with the "
    "metadata log."
)
_ELECTED: Final = (
    "A majority of the voters elected this node, because its metadata log is at least as up to "
    "date as theirs."
)
_NO_CONTROLLER: Final = (
    "Electing a controller requires a majority of the voters. Until a controller is elected, "
    "partition leaders and ISRs cannot change, but running leaders keep serving clients."
)
_CLEAN: Final = (
    "The controller chose a replica that has every committed record. It also increased the "
    "leader epoch, so that the former leader's requests are rejected."
)
_NOT_FROM_ISR: Final = (
    "The new leader was not in the ISR at the last poll. If this was an unclean election, any "
    "committed records that it lacks are lost."
)
_OFFLINE: Final = "None of the replicas that are known to have every committed record is running."
_SHRUNK: Final = (
    "The broker was fenced, or its replica has not caught up with the leader for "
    "replica.lag.time.max.ms. The high watermark no longer waits for this replica."
)
_EXPANDED: Final = "The replica has fetched all records up to the leader's high watermark."

_Change = tuple[Tone, str, str]
"""Describes one change to a partition for the timeline. It holds the tone (the style in which the
event is displayed), a text in which `{}` stands for the partition names, and an explanation.
"""


def changes_between(old: Topology, new: Topology) -> Iterator[TimelineEvent]:
    """Yield a timeline event for each difference between two snapshots of the cluster topology. An
    event that causes other events is yielded before them.

    Partitions that changed in the same way share one event.
    """
    yield from _of_the_quorum(old, new)
    for broker in sorted(set(old.live) - set(new.live)):
        yield TimelineEvent("bad", f"Broker {broker} is fenced.", _FENCED)
    for broker in sorted(set(new.live) - set(old.live)):
        yield TimelineEvent("good", f"Broker {broker} is unfenced.", _UNFENCED)
    ids = [{(name, each.topic_id) for name, each in side.topics.items()} for side in (old, new)]
    for verb, topics in (("deleted", ids[0] - ids[1]), ("created", ids[1] - ids[0])):
        if topics:
            text = f"Topic {verb}: {{}}."
            yield TimelineEvent("info", text, "", {name: [name] for name, _ in topics})
    lasting = {name for name, _ in ids[0] & ids[1]}
    alike: dict[_Change, dict[str, list[str]]] = {}
    for topic_partition, now in new.partitions.items():
        if (
            topic_partition.topic in lasting
            and (before := old.partitions.get(topic_partition)) != now
        ):
            for change in _of_a_partition(before, now):
                subjects = alike.setdefault(change, {})
                subjects.setdefault(topic_partition.topic, []).append(
                    partition_name(topic_partition)
                )
    for change, subjects in alike.items():
        yield TimelineEvent(*change, subjects)


def _of_the_quorum(old: Topology, new: Topology) -> Iterator[TimelineEvent]:
    before, now = old.quorum, new.quorum
    if now is None:
        if before is not None:
            yield TimelineEvent("bad", "No active controller is responding.", _NO_CONTROLLER)
    elif before is None or before.leader_epoch != now.leader_epoch:
        text = f"Node {now.leader_id} is the active controller, in epoch {now.leader_epoch}."
        yield TimelineEvent("info", text, _ELECTED)


def _of_a_partition(old: PartitionInfo | None, new: PartitionInfo) -> Iterator[_Change]:
    if old is None:
        yield "info", "Partition added: {}.", ""
        return
    if set(old.replicas) != set(new.replicas):
        yield "info", "The replica assignment of {} has changed.", ""
    for broker in sorted(set(old.isr) - set(new.isr)):
        yield "warn", f"Broker {broker} has left the ISR of {{}}.", _SHRUNK
    if new.leader != old.leader:
        if new.leader < 0:
            yield "bad", "No leader for {}.", _OFFLINE
        elif new.leader in old.isr:
            yield "info", f"Broker {new.leader} now leads {{}}.", _CLEAN
        else:
            yield "warn", f"Broker {new.leader} now leads {{}}.", _NOT_FROM_ISR
    for broker in sorted(set(new.isr) - set(old.isr) - {new.leader}):
        yield "good", f"Broker {broker} has joined the ISR of {{}}.", _EXPANDED
