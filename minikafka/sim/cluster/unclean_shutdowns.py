"""Which brokers had an unclean shutdown, and which committed records Kafka may lose by it.

After an unclean shutdown (kill, loss of power, failed disk) the next registration of a broker
removes it from ISR and ELR, whether it has lost records or not (KIP-966). While one member of ISR
or ELR has had none since it registered, no committed record may be lost. Otherwise the last known
leader goes on with what its disk has: everything after a kill, only what was flushed after a loss
of power.
"""

from collections.abc import Callable

from minikafka.server.metadata.image import PartitionImage
from minikafka.sim.cluster.log_files import sure_end, surely_has_identity
from minikafka.sim.cluster.metadata_checker import MetadataChecker, TopicIdPartition
from minikafka.sim.node import BrokerNode


class UncleanShutdowns:
    """Calls `at_risk(key, offset)` when a partition's records from `offset` on may be lost."""

    def __init__(self, nodes: dict[int, BrokerNode], metadata: MetadataChecker) -> None:
        self.at_risk: Callable[[TopicIdPartition, int], None] = _nobody
        self._nodes = nodes
        self._metadata = metadata
        self._died: dict[int, int] = {}  # broker id: broker epoch
        self._lost_power: dict[int, int] = {}
        self._sure: dict[tuple[int, TopicIdPartition], int] = {}

    def has_died(self, broker_id: int) -> bool:
        """Whether its last shutdown was unclean and it has not registered since."""
        return self._died.get(broker_id) == self._metadata.broker_epoch(broker_id)

    def has_lost_power(self, broker_id: int) -> bool:
        """Whether it has lost power and has not registered since."""
        return self._lost_power.get(broker_id) == self._metadata.broker_epoch(broker_id)

    def has_ever_lost_power(self, broker_id: int) -> bool:
        """Whether it has lost power before, registered again or not."""
        return broker_id in self._lost_power

    def before_power_loss(self, broker_id: int) -> None:
        """Just before a loss of power: note what is durable. Afterwards it cannot be told, because
        recovery may remove more than the loss of power did."""
        disk = self._nodes[broker_id].disk
        for topic, index, partition in self._metadata.image.partitions():
            if broker_id in partition.replicas:
                directory = self._nodes[broker_id].partition_dir(f"{topic.name}-{index}")
                end = sure_end(disk, directory) if surely_has_identity(disk, directory) else 0
                self._sure[broker_id, (topic.topic_id, index)] = end

    def crashed(self, broker_id: int, power: bool) -> None:
        """A process was killed or has lost power."""
        epoch = self._metadata.broker_epoch(broker_id)
        self._died[broker_id] = epoch
        if power:
            self._lost_power[broker_id] = epoch
        for topic, index, partition in self._metadata.image.partitions():
            if broker_id in (*partition.isr, *partition.elr, *partition.last_known_elr):
                self.check_partition((topic.topic_id, index), partition)

    def check_partition(self, key: TopicIdPartition, partition: PartitionImage) -> None:
        """After an unclean shutdown or a change of ISR or ELR: records are at risk if all members
        had an unclean shutdown, whether the controller knows that or not.
        """
        members = dict.fromkeys((*partition.isr, *partition.elr))
        if not all(self.has_died(member) for member in members):
            return
        # The last known leader may have registered again, with what its shutdown has left.
        members |= dict.fromkeys(partition.last_known_elr)
        without_power = [
            m for m in members if m in self._died and self._lost_power.get(m) == self._died[m]
        ]
        if without_power:
            self.at_risk(key, min(self._sure.get((member, key), 0) for member in without_power))


def _nobody(key: TopicIdPartition, offset: int) -> None:
    """Until `at_risk` is set."""
