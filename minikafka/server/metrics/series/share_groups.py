"""Series of the share partitions whose state this broker keeps: the backlog of queues (KIP-1226).

The share coordinator tells of them, so the partitions of one group may come from several nodes.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from minikafka.server.metrics.exposition import label

if TYPE_CHECKING:
    from collections.abc import Iterator

    from minikafka.server.broker_services.node_services import BrokerServices
    from minikafka.server.coordinators.share.state import SharePartitionKey, ShareState
    from minikafka.server.metrics.exposition import Exposition
    from minikafka.server.metrics.partition_offsets import PartitionOffsets


def find_shared(services: BrokerServices, shared: dict[str, set[int]]) -> Iterator[None]:
    """Add the partitions that have a state, by topic."""
    for key, topic, _ in _states(services):
        shared.setdefault(topic, set()).add(key.partition)
        yield


def write_backlog(
    out: Exposition, services: BrokerServices, starts: PartitionOffsets, ends: PartitionOffsets
) -> Iterator[None]:
    """As DescribeShareGroupOffsets has it; nothing until a member has first fetched."""
    start_offset = out.gauge("kafka_sharegroup_start_offset", "All below it is finished.")
    lag = out.gauge("kafka_sharegroup_lag", "Offsets that are neither accepted nor archived.")
    for key, topic, state in _states(services):
        yield
        if state.start_offset < 0:
            continue
        group, index = label("sharegroup", key.group_id), key.partition
        labels = f'{group},{label("topic", topic)},partition="{index}"'
        start_offset.add(state.start_offset, labels)
        start, end = starts.get(topic, index), ends.get(topic, index)
        if start is not None and end is not None:
            finished = state.start_offset + max(0, state.delivery_complete_count)
            # What retention has deleted waits for nobody.
            lag.add(end.lag(max(finished, start.offset)), labels)


def _states(services: BrokerServices) -> Iterator[tuple[SharePartitionKey, str, ShareState]]:
    """With the name of the topic, each as it is when it is reached."""
    for context in services.share_coordinators.contexts():
        states = context.shard.states if context.is_active else {}
        for key in list(states):
            state, topic = states.get(key), services.image.topics_by_id.get(key.topic_id)
            if state is not None and topic is not None:
                yield key, topic.name, state
