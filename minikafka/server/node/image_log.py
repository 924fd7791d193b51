"""Logs metadata changes on a broker that is not the active controller.

Only the active controller knows why a change was made and who requested it (see
`controller_runtime.change_log`).
"""

import logging

from minikafka.server.metadata.delta import MetadataDelta
from minikafka.server.metadata.image import NO_LEADER, MetadataImage

logger = logging.getLogger("minikafka.changes")

_PARTITIONS_NAMED = 10


def log_delta(node_id: int, image: MetadataImage, delta: MetadataDelta) -> None:
    """Log created and deleted topics, broker state changes, and changes to local partitions."""
    if not logger.isEnabledFor(logging.INFO):
        return
    for name in delta.deleted_topics:
        logger.info("deleted topic %s", name)
    for name in sorted(delta.created_topics):
        logger.info("created topic %s", name)
    for broker_id in sorted(delta.changed_brokers & image.brokers.keys()):
        broker = image.brokers[broker_id]
        state = "fenced" if broker.fenced else "active" if broker.is_active else "shutting down"
        logger.info("broker %d is %s", broker_id, state)
    here = [
        (name, index, partition)
        for name, index in sorted(delta.changed_partitions)
        if name not in delta.created_topics
        and (partition := image.partition(name, index)) is not None
        and node_id in partition.replicas
    ]
    for name, index, partition in here[:_PARTITIONS_NAMED]:
        leader = "none" if partition.leader == NO_LEADER else partition.leader
        line = "partition %s-%d has leader %s in epoch %d, ISR %s"
        logger.info(line, name, index, leader, partition.leader_epoch, partition.isr)
    if others := here[_PARTITIONS_NAMED:]:
        led_count = sum(partition.leader == node_id for _, _, partition in others)
        logger.info(
            "%d more partitions changed; this broker leads %d of them", len(others), led_count
        )
