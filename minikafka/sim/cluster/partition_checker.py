"""Checks partitions: committed records are the same on all replicas for ever, and the ISR has them.

When a node moves its high watermark, the batches below are read from its disk. The first node to
commit a batch defines its content, and at that moment every member of the ISR must have it.
`unclean_shutdowns` says which committed records Kafka may lose, at the moment when that becomes
possible and never in hindsight.
"""

from collections.abc import Callable
from typing import Final, NamedTuple

from minikafka.records.batch import BatchHeader
from minikafka.records.record import decode_records
from minikafka.server.metadata.image import MetadataImage, PartitionImage
from minikafka.sim.cluster.findings import Findings
from minikafka.sim.cluster.log_files import Batch, LogReader, holds, log_end, surely_has_identity
from minikafka.sim.cluster.metadata_checker import MetadataChecker, TopicIdPartition
from minikafka.sim.cluster.unclean_shutdowns import UncleanShutdowns
from minikafka.sim.disk import SimDisk
from minikafka.sim.node import BrokerNode

_ALL: Final = 1 << 62
_AGREE: Final = "replicas agree below the high watermark"


class _Known(NamedTuple):
    """A committed batch; `at_risk` means that Kafka may lose it."""

    next_offset: int
    epoch: int
    crc: int
    values: tuple[tuple[int, bytes], ...]
    at_risk: bool


class CommittedLog:
    """The committed records of one partition: `batches` by base offset, `values` by offset, and the
    largest high watermark of any node by leader epoch. `risk_epoch` is the last leader epoch in
    which records may have been lost, -1 if none. Below `deleted_end` a leader has deleted all."""

    __slots__ = ("batches", "deleted_end", "end_offset", "high_watermarks", "risk_epoch", "values")

    def __init__(self) -> None:
        self.batches: dict[int, _Known] = {}
        self.values: dict[int, bytes] = {}
        self.high_watermarks: dict[int, int] = {}
        self.end_offset = 0
        self.deleted_end = 0
        self.risk_epoch = -1

    @property
    def was_at_risk(self) -> bool:
        """Whether any records may have been lost so far."""
        return self.risk_epoch >= 0

    def may_have_come_back(self, offset: int) -> bool:
        """Whether the record may have been truncated after a loss of power and restored by the next
        one: a truncation is not flushed."""
        for base, known in self.batches.items():
            if base <= offset < known.next_offset:
                return known.epoch <= self.risk_epoch
        return False

    @property
    def safe_end(self) -> int:
        """The offset up to which no record may be lost."""
        return max((k.next_offset for k in self.batches.values() if not k.at_risk), default=0)

    def put(self, batch: Batch, values: tuple[tuple[int, bytes], ...]) -> None:
        """Append a batch; `values` are (offset, value) of its records."""
        header = batch.header
        known = _Known(
            header.next_offset, header.partition_leader_epoch, header.crc, values, at_risk=False
        )
        self.batches[header.base_offset] = known
        self.values.update(values)
        self.end_offset = max(self.end_offset, known.next_offset)

    def at_risk(self, offset: int, leader_epoch: int) -> list[tuple[int, bytes]]:
        """Mark all records from `offset` on as at risk; (offset, value) of those that were not."""
        lost: list[tuple[int, bytes]] = []
        self.risk_epoch = max(self.risk_epoch, leader_epoch)
        self.deleted_end = min(self.deleted_end, offset)  # a leader may overwrite from there
        for base, known in self.batches.items():
            if known.next_offset > offset and not known.at_risk:
                self.batches[base] = known._replace(at_risk=True)
                lost.extend(known.values)
        return lost

    def forget(self, base_offset: int, next_offset: int) -> bool:
        """Remove batches that were overwritten; False if one of them was not at risk."""
        ending = [
            base
            for base, known in self.batches.items()
            if base < next_offset and known.next_offset > base_offset
        ]
        if not all(self.batches[base].at_risk for base in ending):
            return False
        for base in ending:
            for offset, _ in self.batches.pop(base).values:
                self.values.pop(offset, None)
        self.end_offset = max((k.next_offset for k in self.batches.values()), default=0)
        return True


class PartitionChecker:
    """`lost` has the records that Kafka may have lost, with their offsets: a producer may have sent
    the same value again, and at its new offset it must not be lost.

    The functions in `on_commit` get the partition's name and each batch when it is first committed.
    """

    def __init__(
        self,
        nodes: dict[int, BrokerNode],
        metadata: MetadataChecker,
        unclean_shutdowns: UncleanShutdowns,
        findings: Findings,
    ) -> None:
        self.lost: set[tuple[TopicIdPartition, int, bytes]] = set()
        self.logs: dict[TopicIdPartition, CommittedLog] = {}
        self.leaders: dict[tuple[TopicIdPartition, int], int] = {}
        self.on_commit: list[Callable[[str, Batch], None]] = []
        self._nodes = nodes
        self._metadata = metadata
        self._unclean_shutdowns = unclean_shutdowns
        self._findings = findings
        self._readers: dict[tuple[int, TopicIdPartition], LogReader] = {}

    def log(self, key: TopicIdPartition) -> CommittedLog:
        """The committed records of a partition."""
        return self.logs.get(key) or self.logs.setdefault(key, CommittedLog())

    def _files(self, node_id: int, name: str) -> tuple[SimDisk, str]:
        node = self._nodes[node_id]
        return node.disk, node.partition_dir(name)

    def leads(self, node_id: int, key: TopicIdPartition, name: str, epoch: int) -> None:
        """A node has become leader of a partition."""
        first = self.leaders.setdefault((key, epoch), node_id)
        if first != node_id:
            sentence = f"nodes {first} and {node_id} both lead epoch {epoch} of {name}"
            self._findings.violate("one leader per epoch", sentence)
        reader = self._readers.get((node_id, key))
        if reader is not None:
            reader.rewind(0)  # now check all of its log below the high watermark

    def began(self, node_id: int) -> None:
        """A process has started: read its logs from the beginning."""
        for node_and_key in [found for found in self._readers if found[0] == node_id]:
            del self._readers[node_and_key]

    def deleted(self, key: TopicIdPartition, log_start_offset: int) -> None:
        """A leader has deleted the records below `log_start_offset`."""
        log = self.log(key)
        log.deleted_end = max(log.deleted_end, log_start_offset)

    def cut(self, node_id: int, key: TopicIdPartition, log_end_offset: int) -> None:
        """A node has truncated its log."""
        reader = self._readers.get((node_id, key))
        if reader is not None and reader.next_offset > log_end_offset:
            reader.rewind(log_end_offset)

    def committed(
        self, node_id: int, key: TopicIdPartition, name: str, high_watermark: int, epoch: int
    ) -> None:
        """A node has moved its high watermark in leader epoch `epoch`."""
        known = self.log(key).high_watermarks
        known[epoch] = max(known.get(epoch, 0), high_watermark)
        reader = self._readers.get((node_id, key))
        if reader is None:
            reader = LogReader(*self._files(node_id, name))
            self._readers[node_id, key] = reader
        for batch in reader.below(high_watermark):
            self._pass(node_id, key, name, batch, epoch)

    def _pass(
        self, node_id: int, key: TopicIdPartition, name: str, batch: Batch, epoch: int
    ) -> None:
        header, log = batch.header, self.log(key)
        known = log.batches.get(header.base_offset)
        if known is not None and known[:3] == _identity(header):
            return
        if header.next_offset <= log.deleted_end:
            # Below the leader's log start the leader has no epochs to compare, so a follower may
            # keep diverging batches, as in Kafka. Nobody can read them.
            return
        if (
            known is not None
            and (known.next_offset, known.crc) == (header.next_offset, header.crc)
            and header.partition_leader_epoch < known.epoch
            and self._unclean_shutdowns.has_ever_lost_power(node_id)
        ):
            # The producer has sent the batch again to the next leader, at the same offset; then a
            # loss of power has undone the truncation of the first one. They differ in leader epoch
            # only, which the CRC does not cover.
            return
        if name.startswith("__") and header.base_offset < log.end_offset:
            return  # compacted: checked by the responses of the coordinators
        values = tuple(
            (record.offset, record.value or b"")
            for record in ([] if header.is_control else decode_records(batch.data))
        )
        if header.base_offset < log.end_offset and not log.forget(
            header.base_offset, header.next_offset
        ):
            if epoch < max(log.high_watermarks) and self.lost.issuperset(
                (key, *record) for record in values
            ):
                return  # a paused follower: it learned this high watermark before the loss
            sentence = (
                f"node {node_id} has committed another batch at {name} offset "
                f"{header.base_offset} (epoch {header.partition_leader_epoch}, "
                f"elsewhere {None if known is None else known.epoch})"
            )
            self._findings.violate(_AGREE, sentence)
            return
        self.lost.difference_update((key, *record) for record in values)
        log.put(batch, values)
        for notify in self.on_commit:
            notify(name, batch)
        image = partition_image(self._metadata.image, key)
        if image is not None and image.leader_epoch > epoch and log.was_at_risk:
            # Committed by a leader that an unclean election has replaced without its knowledge.
            lost = log.at_risk(header.base_offset, image.leader_epoch)
            self.lost.update((key, *record) for record in lost)
        elif image is not None:
            self._require_holders(node_id, name, key, batch, image)

    def _require_holders(
        self, node_id: int, name: str, key: TopicIdPartition, batch: Batch, image: PartitionImage
    ) -> None:
        topic = self._metadata.image.topics_by_id[key[0]]
        configs = self._metadata.image.topic_configs(topic.name)
        durable = configs.get("flush.messages") == "1"
        for member in image.isr:
            if not durable and self._unclean_shutdowns.has_died(member):
                continue  # it leaves the ISR before it is back
            disk, directory = self._files(member, name)
            if holds(disk, directory, batch, surely=durable) and (
                not durable or surely_has_identity(disk, directory)
            ):
                continue
            sentence = (
                f"node {node_id} has committed {name} up to {batch.header.next_offset}, and "
                f"{member} of the ISR {image.isr} does not {'surely ' if durable else ''}hold it"
            )
            self._findings.violate("the ISR holds what is committed", sentence)
        least = min(int(configs.get("min.insync.replicas", "1")), len(image.replicas))
        if 1 < least > len(image.isr) and not self.log(key).was_at_risk:
            self._require_company(name, batch, image)

    def _require_company(self, name: str, batch: Batch, image: PartitionImage) -> None:
        """The ISR is below min.insync.replicas. What is committed now must have been replicated
        before, so a second replica has it, unless that one has lost power.

        With min.insync.replicas=1 the last member may commit alone; it may be fenced a moment
        later, so that the ISR is empty here.
        """
        holders = [
            broker
            for broker in image.replicas
            if self._unclean_shutdowns.has_lost_power(broker)
            or holds(*self._files(broker, name), batch, surely=False)
        ]
        sentence = f"{name} offset {batch.header.base_offset}: {holders} of {image.replicas}"
        self._findings.require(
            len(holders) > 1, "nobody commits alone below min.insync.replicas", sentence
        )

    def joined(self, key: TopicIdPartition, name: str, member: int) -> None:
        """A replica has joined the ISR."""
        if self._unclean_shutdowns.has_died(member):
            return
        safe_end, end = (
            self.log(key).safe_end,
            log_end(*self._files(member, name)),
        )
        sentence = f"{member} joins that of {name} with {end}, committed are {safe_end}"
        self._findings.require(end >= safe_end, "the ISR holds what is committed", sentence)

    def taken_over(self, key: TopicIdPartition, name: str, leader: int) -> None:
        """An unclean election: all records from the first difference between the new leader's log
        and the committed one may be lost."""
        known, end = self.log(key).batches, 0
        for header, _ in LogReader(*self._files(leader, name)).below(_ALL):
            same = known.get(header.base_offset)
            if same is None or same[:3] != _identity(header):
                break
            end = header.next_offset
        self.put_at_risk(key, end)

    def put_at_risk(self, key: TopicIdPartition, offset: int) -> None:
        """Kafka may lose the partition's records from `offset` on."""
        image = partition_image(self._metadata.image, key)
        lost = self.log(key).at_risk(offset, 0 if image is None else image.leader_epoch)
        if lost:
            self._findings.reach("loss of power took committed records")
            self.lost.update((key, *record) for record in lost)


def _identity(header: BatchHeader) -> tuple[int, int, int]:
    """The first three fields of the batch's `_Known`."""
    return header.next_offset, header.partition_leader_epoch, header.crc


def partition_image(image: MetadataImage, key: TopicIdPartition) -> PartitionImage | None:
    topic = image.topics_by_id.get(key[0])
    return None if topic is None else topic.partitions.get(key[1])
