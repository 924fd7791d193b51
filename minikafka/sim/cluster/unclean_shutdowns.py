"""Tracks unclean shutdowns and works out which committed records Kafka may lose because of them.

After an unclean shutdown (a kill, a power loss or a disk failure), the broker's next registration
removes it from the ISR and the ELR, whether or not it lost records (KIP-966). No committed record
may be lost while at least one ISR or ELR member has had no unclean shutdown since it registered.
Otherwise the last known leader continues with the data on its disk: all records after a kill, but
only the flushed records after a power loss. With the default flushing, those are all committed
records, so a power loss excuses nothing.
"""

from collections.abc import Callable

from minikafka.server.metadata.image import PartitionImage
from minikafka.sim.cluster.log_files import durable_end, has_durable_topic_id
from minikafka.sim.cluster.metadata_checker import MetadataChecker, TopicIdPartition
from minikafka.sim.node import BrokerNode


class UncleanShutdowns:
    """A record of which simulated brokers have been killed or have lost power.

    When these shutdowns allow Kafka to lose a partition's records from some offset on, the callback
    `at_risk` is called with the partition and that offset. `certain` has the (broker id, broker
    epoch) of each crash that cannot have left the marker of a clean shutdown. `is_flushed` returns
    whether a topic commits only flushed records.
    """

    def __init__(self, nodes: dict[int, BrokerNode], metadata: MetadataChecker) -> None:
        self.at_risk: Callable[[TopicIdPartition, int], None] = _ignore_risk
        self.is_flushed: Callable[[str], bool] = lambda topic: True
        self.certain: set[tuple[int, int]] = set()
        self._nodes = nodes
        self._metadata = metadata
        self._died: dict[int, int] = {}  # broker id -> broker epoch
        self._lost_power: dict[int, int] = {}
        self._damaged: dict[int, int] = {}
        self._durable_ends: dict[tuple[int, TopicIdPartition], int] = {}

    def has_died(self, broker_id: int) -> bool:
        """Return whether the broker shut down uncleanly and has not registered since."""
        return self._died.get(broker_id) == self._metadata.broker_epoch(broker_id)

    def has_lost_power(self, broker_id: int) -> bool:
        """Return whether the broker lost power and has not registered since."""
        return self._lost_power.get(broker_id) == self._metadata.broker_epoch(broker_id)

    def has_ever_lost_power(self, broker_id: int) -> bool:
        return broker_id in self._lost_power

    def before_power_loss(self, broker_id: int) -> None:
        """Record the durable end offset of each of the broker's logs just before a power loss.

        These offsets cannot be determined afterwards, because log recovery may remove more records
        than the power loss did.
        """
        disk = self._nodes[broker_id].disk
        for topic, index, partition in self._metadata.image.partitions():
            if broker_id in partition.replicas:
                directory = self._nodes[broker_id].partition_dir(f"{topic.name}-{index}")
                end = durable_end(disk, directory) if has_durable_topic_id(disk, directory) else 0
                self._durable_ends[broker_id, (topic.topic_id, index)] = end

    def crashed(self, broker_id: int, power: bool) -> None:
        """Record that a broker was killed or lost power, and check whether any partition is now
        allowed to lose records.
        """
        epoch = self._metadata.broker_epoch(broker_id)
        self._died[broker_id] = epoch
        if self._nodes[broker_id].was_serving_at_crash:
            self.certain.add((broker_id, epoch))
        if power:
            self._lost_power[broker_id] = epoch
        for topic, index, partition in self._metadata.image.partitions():
            if broker_id in (*partition.isr, *partition.elr, *partition.last_known_elr):
                self.check_partition((topic.topic_id, index), partition)

    def damaged_after_crash(self, broker_id: int) -> None:
        """Record that a fault has damaged the logs of a broker that did not shut down cleanly.

        Beyond the recovery point, that is indistinguishable from the effects of a power loss, but
        it can also remove records that had survived an earlier one.
        """
        self._durable_ends = {k: end for k, end in self._durable_ends.items() if k[0] != broker_id}
        self._damaged[broker_id] = self._metadata.broker_epoch(broker_id)
        self.crashed(broker_id, power=True)

    def check_partition(self, key: TopicIdPartition, partition: PartitionImage) -> None:
        """Mark a partition's unflushed records as at risk of loss if no member of its ISR or ELR is
        certain to still have them.

        That is the case if all members had an unclean shutdown, whether or not the controller knows
        it yet, and at least one member lost power. If the topic flushes, that member must have been
        damaged too. Call this method after an unclean shutdown and after a change of the ISR or the
        ELR.
        """
        members = dict.fromkeys((*partition.isr, *partition.elr))
        if not all(self.has_died(member) for member in members):
            return
        # The last known leader may have registered again with only the data that survived its
        # shutdown.
        members |= dict.fromkeys(partition.last_known_elr)
        is_flushed = self.is_flushed(self._metadata.image.topics_by_id[key[0]].name)
        harmed = self._damaged if is_flushed else self._lost_power
        without_power = [m for m in members if m in self._died and harmed.get(m) == self._died[m]]
        if without_power:
            self.at_risk(
                key, min(self._durable_ends.get((member, key), 0) for member in without_power)
            )


def _ignore_risk(key: TopicIdPartition, offset: int) -> None:
    """Do nothing. This is the default callback for reports that a partition may lose records."""
