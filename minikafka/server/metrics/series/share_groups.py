"""Lag metrics for the share partitions whose state this broker stores (KIP-1226).

The share coordinator reports these metrics, so one group's partitions may be reported by several
nodes.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from minikafka.runtime.slices import Steps
from minikafka.server.metrics.exposition import label

if TYPE_CHECKING:
    from collections.abc import Iterator

    from minikafka.server.broker_services.node_services import BrokerServices
    from minikafka.server.coordinators.share.state import SharePartitionKey, ShareState
    from minikafka.server.metrics.exposition import Exposition
    from minikafka.server.metrics.partition_offsets import PartitionOffsets


def find_shared(services: BrokerServices, shared: dict[str, set[int]]) -> Steps[None]:
    """Collect the share partitions whose state this broker stores into `shared`, a mapping from
    topic name to partition indexes.
    """
    for key, topic, _ in _states(services):
        shared.setdefault(topic, set()).add(key.partition)
        yield


def write_backlog(
    out: Exposition, services: BrokerServices, starts: PartitionOffsets, ends: PartitionOffsets
) -> Steps[None]:
    """Write the start offset and lag of each share partition, as in DescribeShareGroupOffsets.

    A partition is omitted until a member of the group has fetched from it.
    """
    start_offset = out.gauge(
        "kafka_sharegroup_start_offset",
        "Start offset of the share partition. The share group has finished with all earlier "
        "records.",
    )
    lag = out.gauge(
        "kafka_sharegroup_lag",
        "Number of offsets that the share group has neither accepted nor archived.",
    )
    finished_offsets = out.gauge(
        "minikafka_sharegroup_finished_offsets",
        "The start offset plus the number of later offsets that are accepted or archived.",
    )
    lost = out.gauge(
        "minikafka_sharegroup_lost_records",
        "Number of offsets that were deleted before the share group had finished with them.",
    )
    for key, topic, state in _states(services):
        yield
        if state.start_offset < 0:
            continue
        group, index = label("sharegroup", key.group_id), key.partition
        labels = f'{group},{label("topic", topic)},partition="{index}"'
        start_offset.add(state.start_offset, labels)
        finished = state.start_offset + max(0, state.delivery_complete_count)
        finished_offsets.add(finished, labels)
        start, end = starts.get(topic, index), ends.get(topic, index)
        if start is not None and end is not None:
            # Records that retention has deleted do not count as lag.
            lag.add(end.lag(max(finished, start.offset)), labels)
            lost.add(max(0, start.offset - finished), labels)


def _states(services: BrokerServices) -> Iterator[tuple[SharePartitionKey, str, ShareState]]:
    """Yield a (key, topic name, state) tuple for each share partition. Each state is read only when
    the iteration reaches it.
    """
    for context in services.share_coordinators.contexts():
        states = context.shard.states if context.is_active else {}
        for key in list(states):
            state, topic = states.get(key), services.image.topics_by_id.get(key.topic_id)
            if state is not None and topic is not None:
                yield key, topic.name, state
