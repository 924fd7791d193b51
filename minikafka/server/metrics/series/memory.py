"""A node's memory and the counts that explain it, as metrics and as the text of a warning."""

from __future__ import annotations

from collections import Counter
from typing import TYPE_CHECKING, Final

from minikafka.runtime.slices import Steps
from minikafka.server.metrics.exposition import label
from minikafka.text.wording import counted

if TYPE_CHECKING:
    from collections.abc import Mapping

    from minikafka.runtime.memory_watch import MemoryUsage
    from minikafka.server.broker_services.node_services import BrokerServices
    from minikafka.server.metrics.exposition import Exposition
    from minikafka.server.metrics.status import NodeStatus

SHORTAGE_REMEDY: Final = (
    "Give the node more memory, move partitions to other brokers, or delete the topics and groups "
    "that you no longer need. The node does not drop state to save memory, so the operating system "
    "may kill it."
)


def describe_shortage(usage: MemoryUsage, counts: Mapping[str, int]) -> str:
    """Return a sentence about a node's memory, with the result of `count_objects`."""
    held = ", ".join(counted(n, kind.replace("_", " ")) for kind, n in counts.items() if n)
    return (
        f"The node uses {usage.used_bytes >> 20} MiB of its memory limit of "
        f"{usage.limit_bytes >> 20} MiB{held and ', and holds '}{held}."
    )


def write_memory(out: Exposition, usage: MemoryUsage) -> None:
    """Write the node's memory and its limit. This function can be called from any thread."""
    for name, help_text, value in (
        ("used_bytes", "The node's own memory, without the page cache.", usage.used_bytes),
        ("limit_bytes", "The memory that the node may use.", usage.limit_bytes),
        ("short", "1 if the node uses more than 80 % of its memory limit.", usage.is_short),
    ):
        out.gauge(f"minikafka_memory_{name}", help_text).add(value)


def write_objects(out: Exposition, status: NodeStatus) -> Steps[None]:
    family = out.gauge(
        "minikafka_memory_objects", "Number of objects that the node holds, by kind."
    )
    for kind, count in (yield from count_objects(status)).items():
        family.add(count, label("kind", kind))


def count_objects(status: NodeStatus) -> Steps[Counter[str]]:
    """Count what a node holds in memory, including what it has loaded so far during its startup.

    This iterates only over copies, so it may pause, and it may run in any thread.
    """
    counts: Counter[str] = Counter()
    if status.quorum is not None:
        counts["topic"] = len(status.quorum.image.topics)
    for log in status.open_logs():
        counts["partition"] += 1
        counts["segment"] += log.segment_count
        counts["producer"] += len(log.producers.entries)
        yield
    if status.dispatcher is not None:
        yield from _count_in_services(status.dispatcher.services, counts)
    counts["connection"] = sum(len(each.connections) for each in status.listeners)
    return counts


def _count_in_services(services: BrokerServices, counts: Counter[str]) -> Steps[None]:
    counts.update(group=0, committed_offset=0, transactional_id=0, share_partition=0)
    for groups in services.groups.contexts():
        state = groups.shard.state
        counts["group"] += len(state.groups) + len(state.modern_groups)
        for by_topic in list(state.offsets.values()):
            counts["committed_offset"] += sum(map(len, list(by_topic.values())))
            yield
    for transactions in services.transactions.contexts():
        counts["transactional_id"] += len(transactions.shard.state.transactions)
    for shares in services.share_coordinators.contexts():
        counts["share_partition"] += len(shares.shard.states)
    counts["fetch_session"] = len(services.fetch_sessions)
