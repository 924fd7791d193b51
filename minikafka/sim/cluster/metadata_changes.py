"""Checks the leader elections and ISR changes in the committed metadata.

A replica that joins an ISR must have all committed records. When a broker registers after an
unclean shutdown, it must leave the eligible leader replicas (ELR). Leaders must come from the ISR
or the ELR, unless the topic allows unclean elections, or all members of both had an unclean
shutdown. Only a broker whose files are outdated, or whose last start was interrupted, may lose its
role as the last known leader.
"""

from collections.abc import Callable
from typing import NamedTuple

from minikafka.protocol.ids import NO_LEADER
from minikafka.protocol.types import TopicPartition
from minikafka.server.metadata.delta import MetadataDelta
from minikafka.server.metadata.directory_ids import is_real_directory
from minikafka.server.metadata.image import MetadataImage, PartitionImage
from minikafka.sim.cluster.findings import Findings
from minikafka.sim.cluster.metadata_checker import MetadataChecker
from minikafka.sim.cluster.partition_checker import PartitionChecker
from minikafka.sim.cluster.unclean_shutdowns import UncleanShutdowns

ONLINE = "no offline replica joins an ISR"
LEAVES_THE_ELR = "a broker leaves the ELR after an unclean shutdown"
STAYS_LAST_LEADER = "a broker that has kept its files stays the last known leader"
NEEDLESS_WAIT = "run ended by a start that looked like a restore"
"""A summary counts this event, but no search has to reach it."""
_FROM_THE_ISR = "leaders come from the ISR"


class _Change(NamedTuple):
    """A partition's state before and after a batch, and the image that the batch has produced."""

    image: MetadataImage
    name: TopicPartition
    before: PartitionImage
    after: PartitionImage


class MetadataChangeChecker:
    """A checker of leader elections and ISR changes, which compares the state of partitions and
    brokers before and after each committed metadata batch.

    `on_needless_wait` is called if a partition waits for an operator's election because an
    interrupted start has looked like a restore. The run cannot recover from that by itself.
    """

    def __init__(
        self,
        metadata: MetadataChecker,
        partitions: PartitionChecker,
        unclean_shutdowns: UncleanShutdowns,
        findings: Findings,
    ) -> None:
        self._partition_checker = partitions
        self._unclean_shutdowns = unclean_shutdowns
        self._findings = findings
        self._partitions: dict[TopicPartition, PartitionImage] = {}
        self._fenced: dict[int, tuple[int, bool, bool]] = {}
        self._has_served: set[tuple[int, int]] = set()  # (broker id, broker epoch)
        self._passed_over: set[TopicPartition] = set()
        self.on_needless_wait: Callable[[], None] = lambda: None
        metadata.after.append(self._replayed)

    def _replayed(self, image: MetadataImage, delta: MetadataDelta) -> None:
        for name in sorted(delta.deleted_topics):
            self._findings.reach("topic deleted")
            for key in [key for key in self._partitions if key[0] == name]:
                del self._partitions[key]
        for topic_partition in sorted(delta.changed_partitions):
            after = image.partition(*topic_partition)
            before = self._partitions.get(topic_partition)
            if after is not None:
                self._partitions[topic_partition] = after
                if before is not None and before is not after:
                    change = _Change(image, topic_partition, before, after)
                    self._changed(change)
                    self._check_last_leader(change)
        for broker_id in sorted(delta.changed_brokers):
            self._broker_changed(image, broker_id)

    def _broker_changed(self, image: MetadataImage, broker_id: int) -> None:
        broker = image.brokers.get(broker_id)
        if broker is None:
            return
        now = (broker.epoch, broker.fenced, broker.in_controlled_shutdown)
        before = self._fenced.get(broker_id)
        self._fenced[broker_id] = now
        if not broker.fenced:
            self._has_served.add((broker_id, broker.epoch))
        if before is None or before[1] != now[1]:
            self._findings.log_event(f"broker {broker_id} is {'fenced' if now[1] else 'unfenced'}")
        if before is None:
            return
        if before[0] != now[0] and (broker_id, before[0]) in self._unclean_shutdowns.certain:
            kept = [name for name, each in self._partitions.items() if broker_id in each.elr]
            self._findings.require(not kept, LEAVES_THE_ELR, f"broker {broker_id} stays in {kept}")
        if before[0] != now[0] and not before[2]:
            self._findings.reach("broker registered again after an unclean end")
        if before[0] == now[0] and now[1] and not before[1]:
            self._findings.reach("broker fenced")
        if now[2] and not before[2]:
            self._findings.reach("controlled shutdown")
            self._findings.log_event(f"broker {broker_id} begins a controlled shutdown")

    def _changed(self, change: _Change) -> None:
        image, name, before, after = change
        reach = self._findings.reach
        self._findings.log_event(f"{name[0]}-{name[1]}: {_difference(before, after)}")
        self._unclean_shutdowns.check_partition((image.topics[name[0]].topic_id, name[1]), after)
        if len(after.isr) < len(before.isr):
            reach("ISR shrunk")
        elif len(after.isr) > len(before.isr):
            reach("ISR expanded")
        if after.elr:
            reach("eligible leader replica kept")
        ends = before.is_reassigning and not after.is_reassigning
        if ends:
            given_up = set(before.adding_replicas) - set(after.replicas)
            reach("reassignment cancelled" if given_up else "reassignment completed")
        # The AlterPartition request that completes a reassignment sets the ISR, and may change the
        # leader at the same time.
        reported = ends and before.leader != NO_LEADER and after.leader in after.isr
        if after.leader != NO_LEADER and (after.leader == before.leader or reported):
            self._joined(image, name, set(after.isr) - set(before.isr))
        if after.leader != NO_LEADER and after.leader not in after.isr:
            message = (
                f"broker {after.leader} leads {name[0]}-{name[1]}, but is not in the ISR "
                f"{after.isr}"
            )
            self._findings.violate(_FROM_THE_ISR, message)
        if after.leader == before.leader:
            return
        if after.leader == NO_LEADER:
            reach("partition without a leader")
            return
        reach("coordinator moved" if name[0].startswith("__") else "partition leader moved")
        if after.leader == after.replicas[0] and before.leader in after.isr:
            reach("preferred leader elected")
        if after.leader in before.elr:
            reach("eligible leader replica elected")
        if after.leader not in (*before.isr, *before.elr) and not reported:
            self._elected_from_outside(change)

    def _check_last_leader(self, change: _Change) -> None:
        image, name, before, after = change
        if after.isr or after.last_known_elr:
            self._passed_over.discard(name)
            return
        last = next(iter(before.last_known_elr), before.leader)
        if self._registers_again(image, last):
            if (last, self._fenced[last][0]) not in self._has_served:
                self._passed_over.add(name)
            elif last not in self._partition_checker.emptied:
                self._findings.violate(STAYS_LAST_LEADER, f"broker {last} has lost {name}")
        if name in self._passed_over and not after.elr:
            self._findings.log_event(f"{name[0]}-{name[1]} waits for an unclean election")
            if NEEDLESS_WAIT not in self._findings.reached:
                self._findings.reach(NEEDLESS_WAIT)
            self.on_needless_wait()

    def _joined(self, image: MetadataImage, name: TopicPartition, members: set[int]) -> None:
        key = (image.topics[name[0]].topic_id, name[1])
        for member in sorted(members):
            self._partition_checker.joined(key, f"{name[0]}-{name[1]}", member)
            directory = image.topics[name[0]].partitions[name[1]].directory_of(member)
            # A replica from a replaced disk may catch up before its new directory is reported.
            if is_real_directory(directory) and member not in self._partition_checker.emptied:
                message = f"broker {member} joined the ISR of {name} from a failed directory"
                self._findings.require(directory in image.brokers[member].log_dirs, ONLINE, message)

    def _elected_from_outside(self, change: _Change) -> None:
        """Check the election of a partition leader that was neither in the ISR nor an eligible
        leader replica.

        Such an election is a violation unless the topic allows unclean elections, or the last known
        leader was elected because no other candidate was left.
        """
        image, name, before, after = change
        may = image.topic_configs(name[0]).get("unclean.leader.election.enable") == "true"
        # The electing batch can also remove the last candidate, by a registration or reassignment.
        last_known = after.leader in before.last_known_elr and all(
            each not in after.replicas or self._registers_again(image, each)
            for each in (*before.isr, *before.elr)
        )
        key = (image.topics[name[0]].topic_id, name[1])
        if may:
            self._findings.reach("unclean election")
            self._partition_checker.elected_uncleanly(key, f"{name[0]}-{name[1]}", after.leader)
        elif last_known:
            self._findings.reach("last known leader elected")
        else:
            message = (
                f"broker {after.leader} was elected leader of {name[0]}-{name[1]}, but was in "
                f"neither the ISR nor the ELR of {before}"
            )
            self._findings.violate(_FROM_THE_ISR, message)

    def _registers_again(self, image: MetadataImage, broker_id: int) -> bool:
        """Return whether the batch that is being checked gives a broker a new epoch."""
        broker = image.brokers.get(broker_id)
        return broker is not None and broker.epoch != self._fenced[broker_id][0]


def _difference(before: PartitionImage, after: PartitionImage) -> str:
    parts = []
    if after.leader != before.leader:
        leader = "no leader" if after.leader == NO_LEADER else f"leader {after.leader}"
        parts.append(f"{leader} in epoch {after.leader_epoch}")
    for name, old, new in (
        ("replicas", before.replicas, after.replicas),
        ("ISR", before.isr, after.isr),
        ("ELR", before.elr, after.elr),
        ("last known leader", before.last_known_elr, after.last_known_elr),
    ):
        if sorted(old) != sorted(new):
            parts.append(f"{name} {_ids(old)} → {_ids(new)}")
    return ", ".join(parts) or f"partition epoch {after.partition_epoch}"


def _ids(brokers: list[int]) -> str:
    return "{" + " ".join(map(str, sorted(brokers))) + "}"
