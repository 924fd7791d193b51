"""The ledger of all records that were ever committed, before compaction and retention removed any.

Every record has a unique id in a header, because tombstones have no value and keys repeat.

The ledger checks these guarantees:

- At each commit and response: An acknowledged record is committed, once and in order. The
  exactly-once loop copies it once. As in Kafka, a retry may repeat a record once its producer has
  expired or its first copy was deleted.
- At each read: Readers get only committed records, and skip only those that were deleted or may be
  compacted.
- At the end: A transaction is atomic, with the outcome that the SDK reported. A record that an only
  replica acknowledged after it had stopped leading is committed.
"""

from collections.abc import Collection, Container, Iterator
from dataclasses import dataclass, field
from itertools import chain
from typing import Any, Final, Literal

from minikafka.protocol.ids import NO_LEADER
from minikafka.records.batch import BatchHeader
from minikafka.records.limits import STORED_LIMITS
from minikafka.records.record import Record, decode_batch
from minikafka.sim.cluster.cluster import SimCluster
from minikafka.sim.cluster.log_files import Batch, LogReader
from minikafka.sim.cluster.metadata_checker import TopicIdPartition
from minikafka.sim.transactions.log_records import is_commit_marker
from minikafka_client import ConsumerRecord, ShareRecord

MAIN: Final = "a"
SECOND: Final = "b"
"""The only topic that an operator may delete and create again."""
COPIES: Final = "out"
ID_HEADER: Final = "id"

ACKNOWLEDGED: Final = "an acknowledged record is committed"
ONLY_COMMITTED: Final = "only committed records are read"
NONE_SKIPPED: Final = "no record is skipped"
ONCE: Final = "no record is written twice"
SEND_ORDER: Final = "records are stored in their producer's order"
ATOMIC: Final = "a transaction is atomic, as reported"

State = Literal["open", "committed", "aborted"]
AnyRecord = Record | ConsumerRecord[Any, Any] | ShareRecord[Any, Any]


@dataclass(eq=False)
class Entry:
    """A record below the high watermark. `state` is that of its transaction, if it has one."""

    log: Log
    id: bytes
    record: Record
    batch: BatchHeader
    state: State = "open"

    @property
    def offset(self) -> int:
        return self.record.offset

    def __repr__(self) -> str:
        where = f"{self.log.name}@{self.offset}"
        return f"{self.id.decode()} ({where}, key {self.record.key!r}, {self.state})"


@dataclass(eq=False)
class Log:
    """The history of one partition. A recreated topic has new ones.

    Attributes:
        entries: The entries by offset.
        open: The entries of each producer's open transaction.
        newest: The last committed entry of each key.
        last_numbers: For each idempotent producer, the number at the end of its last record's id.
        deletion_asked, deletion_confirmed: The highest offsets of DeleteRecords.
    """

    key: TopicIdPartition
    name: str
    entries: dict[int, Entry] = field(default_factory=dict)
    open: dict[int, list[Entry]] = field(default_factory=dict)
    newest: dict[bytes | None, Entry] = field(default_factory=dict)
    last_numbers: dict[int, int] = field(default_factory=dict)
    deletion_asked: int = 0
    deletion_confirmed: int = 0

    @property
    def stable_end(self) -> int:
        """The offset of the first open transaction, or else the offset after the last entry."""
        starts = (entries[0].offset for entries in self.open.values())
        return min(starts, default=max(self.entries, default=-1) + 1)


@dataclass
class Transaction:
    """The topic of each id that a transaction sent, and the outcome that the SDK reported."""

    sent: dict[bytes, str] = field(default_factory=dict)
    reported: State = "open"


def id_of(record: AnyRecord) -> bytes:
    return bytes(dict(record.headers)[ID_HEADER] or b"")


class Ledger:
    """Follows the committed batches, and decides which records a reader may get and must get."""

    def __init__(self, cluster: SimCluster, *, tombstones_expire: bool) -> None:
        self.transactions: list[Transaction] = []
        self.acknowledged_count = 0
        self._cluster = cluster
        self._violate = cluster.findings.violate
        self._tombstones_expire = tombstones_expire
        self._logs: dict[TopicIdPartition, Log] = {}
        self._by_id: dict[bytes, list[Entry]] = {}
        self._acknowledged_early: list[tuple[TopicIdPartition, bytes, int]] = []
        cluster.partitions.on_commit_by_id.append(self._add_batch)

    def log(self, key: TopicIdPartition, name: str) -> Log:
        return self._logs.get(key) or self._logs.setdefault(key, Log(key, name))

    def _add_batch(self, key: TopicIdPartition, name: str, batch: Batch) -> None:
        if name.rpartition("-")[0] not in (MAIN, SECOND, COPIES):
            return
        header, log = batch.header, self.log(key, name)
        if header.is_control:
            for entry in log.open.pop(header.producer_id, ()):
                if is_commit_marker(batch):
                    self._commit(entry, may_repeat=False)
                else:
                    entry.state = "aborted"
            return
        for record in decode_batch(batch.data, STORED_LIMITS):
            entry = log.entries[record.offset] = Entry(log, id_of(record), record, header)
            self._by_id.setdefault(entry.id, []).append(entry)
            if header.is_transactional:
                log.open.setdefault(header.producer_id, []).append(entry)
            else:
                # With LogAppendTime, only the first copy shows how long ago the record was sent.
                has_expired = self._cluster.has_producer_expired(self._by_id[entry.id][0].batch)
                self._commit(entry, may_repeat=has_expired)
                self._check_order(entry, has_expired=has_expired)

    def _check_order(self, entry: Entry, *, has_expired: bool) -> None:
        log, number = entry.log, int(entry.id.rpartition(b".")[2])
        last = log.last_numbers.get(entry.batch.producer_id, 0)
        log.last_numbers[entry.batch.producer_id] = number
        # A log that has forgotten a producer accepts any sequence number from it.
        has_deleted = self._cluster.partitions.log(log.key).deleted_end > 0
        if number < last and not (has_deleted or has_expired):
            self._violate(SEND_ORDER, f"{entry} follows record {last} of its producer")

    def _commit(self, entry: Entry, *, may_repeat: bool) -> None:
        for other in () if may_repeat else self.committed(entry.id):
            # A log forgets a producer together with its last batch, and then accepts a retry.
            if other.log is entry.log and not self.is_deleted(other):
                self._violate(ONCE, f"{other} is repeated at offset {entry.offset}")
        entry.state = "committed"
        newest, key = entry.log.newest, entry.record.key
        if newest.get(key, entry).offset <= entry.offset:
            newest[key] = entry

    # -- what may be missing ----------------------------------------------------------------------

    def committed(self, record_id: bytes) -> list[Entry]:
        return [each for each in self._by_id.get(record_id, ()) if each.state == "committed"]

    def is_aborted(self, record_id: bytes) -> bool:
        return {each.state for each in self._by_id.get(record_id, ())} == {"aborted"}

    def is_deleted(self, entry: Entry) -> bool:
        """Return whether a leader's log start has passed the entry, or its topic was deleted."""
        deleted_end = self._cluster.partitions.log(entry.log.key).deleted_end
        return entry.offset < deleted_end or not self._exists(entry.log)

    def survives_compaction(self, entry: Entry) -> bool:
        if entry.state != "committed":
            return False
        if entry.log.key[0] not in self._cluster.partitions.ever_compacted:
            return True
        expires = entry.record.value is None and self._tombstones_expire
        return not (expires or self._is_replaced(entry))

    def _is_replaced(self, entry: Entry) -> bool:
        """Return whether readers may get a later record with the key of this committed entry."""
        log, key = entry.log, entry.record.key
        return log.newest[key] is not entry or any(
            each.record.key == key and each.offset > entry.offset and self._is_decided_commit(each)
            for each in chain.from_iterable(log.open.values())
        )

    def must_be_read(self, entry: Entry) -> bool:
        return self.survives_compaction(entry) and not self.is_deleted(entry)

    def required(self, topics: Collection[str]) -> Iterator[Entry]:
        """Yield the entries that a reader of these topics must get."""
        for log in self._logs.values():
            if log.name.rpartition("-")[0] in topics:
                yield from filter(self.must_be_read, log.entries.values())

    def _exists(self, log: Log) -> bool:
        return log.key[0] in self._cluster.metadata.image.topics_by_id

    # -- checks -----------------------------------------------------------------------------------

    def acknowledge(self, record_id: bytes, topic: str, index: int, offset: int) -> None:
        """Check a producer's result. The offset is -1 if the broker only reported a duplicate.

        An only replica that has stopped leading still acknowledges its flushed records, and commits
        them when it leads again. `check_early_acknowledgements` checks those.
        """
        self.acknowledged_count += 1
        image = self._cluster.metadata.image
        partition = image.partition(topic, index)
        if partition and partition.leader == NO_LEADER and len(partition.replicas) == 1:
            key = image.topics[topic].topic_id, index
            self._acknowledged_early.append((key, record_id, offset))
        else:
            self._check_acknowledged(record_id, offset)

    def check_early_acknowledgements(self) -> None:
        """Check at the end of a run that resigned replicas have committed what they confirmed.

        A record is excused only if its topic was deleted before its offset was committed.
        """
        for key, record_id, offset in self._acknowledged_early:
            is_reached = 0 <= offset < self._cluster.partitions.log(key).end_offset
            if is_reached or key[0] in self._cluster.metadata.image.topics_by_id:
                self._check_acknowledged(record_id, offset)

    def _check_acknowledged(self, record_id: bytes, offset: int) -> None:
        found = self._by_id.get(record_id, [])
        if not any(offset in (entry.offset, -1) for entry in found):
            self._violate(ACKNOWLEDGED, f"{record_id!r} got offset {offset}, but is at {found}")

    def read(self, reader: str, record: AnyRecord) -> Entry | None:
        """Return the entry of a record that was read with read_committed, or report a violation."""
        for entry in filter(self._is_decided_commit, reversed(self._by_id.get(id_of(record), []))):
            known = entry.record
            if (known.offset, known.key, known.value) == (record.offset, record.key, record.value):
                return entry
        found = self._by_id.get(id_of(record), "an unknown record")
        self._violate(ONLY_COMMITTED, f"{reader} got {found} at offset {record.offset}")
        return None

    def _is_decided_commit(self, entry: Entry) -> bool:
        """Return whether an entry is committed, or a replica has a commit marker for it.

        As in Kafka, a restarted replica does not wait until its markers are replicated. That is
        safe, because the coordinator sends markers only when its decision is final.
        """
        if entry.state != "open":
            return entry.state == "committed"
        for node in self._cluster.nodes.values():
            reader = LogReader(node.disk, node.partition_dir(entry.log.name))
            reader.rewind(entry.offset)
            for batch in reader.below(2**63):
                header = batch.header
                if header.is_control and entry in entry.log.open.get(header.producer_id, ()):
                    return is_commit_marker(batch)
        return False

    def check_passed(self, reader: str, log: Log, passed: range, got: Container[int] = ()) -> None:
        """Check that a reader missed nothing in a range in which it got only the offsets `got`."""
        for offset in passed:
            entry = log.entries.get(offset)
            if entry is not None and offset not in got and self.must_be_read(entry):
                self._violate(NONE_SKIPPED, f"{reader} missed {entry} in {passed}")
                return

    def check_transactions(self) -> None:
        """Check that each transaction has one outcome, which is the reported one."""
        for transaction in self.transactions:
            outcomes = {transaction.reported} - {"open"}
            for record_id, topic in transaction.sent.items():
                found = self._by_id.get(record_id, [])
                if self.committed(record_id):
                    outcomes.add("committed")
                elif topic != SECOND or any(self._exists(entry.log) for entry in found):
                    outcomes.add("aborted")  # A deleted topic gets no marker.
            if len(outcomes) > 1:
                records = [self._by_id.get(each, each) for each in transaction.sent]
                self._violate(ATOMIC, f"reported as {transaction.reported}: {records}")
