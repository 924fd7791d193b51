"""Decides whether a partition can do without a damaged replica.

See docs/design/replication.md#stepping-aside.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from minikafka.server.metadata.directory_ids import DAMAGED, LOST, is_online_directory

if TYPE_CHECKING:
    from minikafka.server.metadata.image import MetadataImage, PartitionImage


def better_replicas(image: MetadataImage, partition: PartitionImage, broker_id: int) -> list[int]:
    """Return the brokers for whose sake a damaged replica must leave the ISR and must not lead.

    They have all committed records, and are not known to be damaged. An offline one is worth
    waiting for, but a leader hands over only to a replica that can serve at once.
    """

    def can_serve(replica: int) -> bool:
        broker, directory = image.brokers.get(replica), partition.directory_of(replica)
        return (
            broker is not None
            and broker.is_active
            and (directory is None or is_online_directory(directory, broker.log_dirs))
        )

    return [
        replica
        for replica in (*partition.isr, *partition.elr)
        if replica != broker_id
        and partition.directory_of(replica) not in (DAMAGED, LOST)
        and (partition.leader != broker_id or can_serve(replica))
    ]
