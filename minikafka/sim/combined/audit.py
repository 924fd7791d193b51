"""Compares every replica with the ledger, and watches the brokers' log messages.

A follower's wrong state stays hidden from clients until that follower leads, and a wrong file stays
hidden until a restart. The audit therefore fetches from all replicas, before and after a crash.

The audit checks these guarantees:

- Within 20 s of the last fault: Every writer succeeds again. Every node follows the metadata log,
  and the voter set has the advertised addresses.
- After that: Every reader and group gets all records, and none goes 20 s without a new one.
- In both audits: Each key has its last value, deleted records stay deleted, and nothing else is
  deleted. No key repeats in the part of a replica that counts as compacted.
- Between the audits: Every directory move ends, and every log that is due gets compacted.
- At each log message: No node reports damage, unless a file was damaged, a read has failed, or the
  node lost power.
"""

import asyncio
import logging
import re
from collections.abc import Callable
from contextlib import closing, suppress
from functools import partial
from itertools import islice
from typing import Final

from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.protocol.ids import NO_EPOCH
from minikafka.protocol.messages.fetch import (
    FetchPartition,
    FetchRequest,
    FetchResponse,
    FetchTopic,
)
from minikafka.records.batch import has_valid_crc, walk
from minikafka.records.limits import STORED_LIMITS
from minikafka.records.record import decode_batch
from minikafka.server.replication.partition import Partition
from minikafka.sim.cluster.cluster import RECOVERY_TIMEOUT_S, watch_log_messages
from minikafka.sim.cluster.parameters import Random, pick
from minikafka.sim.cluster.watcher import directories_of, partitions_of, replicas_of
from minikafka.sim.combined.damage import UNREADABLE
from minikafka.sim.combined.ledger import COPIES, Entry
from minikafka.sim.combined.world import INTACT, NO_FALSE_ALARM, World
from minikafka.sim.combined.writers import OLD_AGE_MS
from minikafka.sim.runner import Part, Patches
from minikafka.sim.transactions.client import Call, ProtocolClient
from minikafka_client.aborted_transactions import AbortedTransactions

STAYS_DELETED: Final = "deleted records stay deleted"
NOT_DELETED: Final = "only retention and DeleteRecords delete records"
LAST_VALUE: Final = "each key has its last value"
COMPACTED: Final = "no key repeats below the cleaner offset"
_DAMAGE: Final = re.compile(
    "rebuilding the|corrupt|not match the log|invalid rec|damaged|unpacked over", re.IGNORECASE
)
_FEW_BYTES: Final = 300
_MANY_BYTES: Final = 1 << 20


def _error_code(response: FetchResponse) -> int:
    return response.error_code or response.responses[0].partitions[0].error_code


class Replica:
    """Fetches from one replica with read_committed, whether or not it is the leader."""

    def __init__(self, world: World, node_id: int, partition: Partition) -> None:
        self.name = f"{partition.name} on node {node_id}"
        self.partition = partition
        self.reported_end = 0
        self._checked_end = self._passes = 0
        self._world = world
        self._node_id = node_id
        self.log = world.ledger.log((partition.topic_id, partition.index), partition.name)

    async def fetch(
        self,
        client: ProtocolClient,
        offset: int,
        max_bytes: int,
        *,
        max_wait_ms: int = 200,
        rack: str = "",
        last_epoch: int = NO_EPOCH,
    ) -> tuple[int, list[Entry]]:
        """Fetch and check one response, and return the next offset and the records' entries."""
        world, index, reader = self._world, self.partition.index, f"a fetch of {self.name}"
        wanted = FetchPartition(partition=index, fetch_offset=offset, partition_max_bytes=max_bytes)
        wanted.last_fetched_epoch = last_epoch
        topic = FetchTopic(topic_id=self.partition.topic_id, partitions=[wanted])
        request = FetchRequest(
            isolation_level=1, max_wait_ms=max_wait_ms, min_bytes=1, topics=[topic], rack_id=rack
        )
        call = Call(None, request, 13, _error_code)
        try:
            data = (await client.call_at(self._node_id, call)).responses[0].partitions[0]
        except KafkaError as error:
            is_corrupt = (
                error.code is ErrorCode.CORRUPT_MESSAGE and self._node_id not in world.suspects
            )
            if is_corrupt or error.code is ErrorCode.UNKNOWN_SERVER_ERROR:
                world.findings.violate(INTACT, f"{reader} got {error!r}")
            raise
        self.reported_end = data.high_watermark
        first = end = offset
        if not self.partition.is_leader:
            # As in Kafka, a follower may keep diverging batches below the leader's log start.
            first = max(first, world.cluster.partitions.log(self.log.key).deleted_end)
        aborted, records = AbortedTransactions(data.aborted_transactions or ()), []
        for at, header in walk(data.records or b""):
            batch, end = memoryview(data.records)[at : at + header.size_bytes], header.next_offset
            world.findings.require(has_valid_crc(batch), INTACT, f"{reader} got a corrupt batch")
            if not aborted.covers(header, batch) and not header.is_control:
                records += [
                    each for each in decode_batch(batch, STORED_LIMITS) if each.offset >= first
                ]
        entries = [entry for each in records if (entry := world.ledger.read(reader, each))]
        got = {each.offset for each in records}
        world.ledger.check_passed(reader, self.log, range(offset, end), got)
        return end, entries

    def check_log_start(self) -> None:
        world, log, start = self._world, self.log, self.partition.log.log_start_offset
        if self.partition.is_leader and start < log.deletion_confirmed:
            message = f"{self.name} starts at {start}, below {log.deletion_confirmed}"
            world.findings.violate(STAYS_DELETED, message)
        self.check_deletions()

    def check_deletions(self) -> None:
        """Check that each record below the log start was old enough, or was asked to be deleted."""
        world, log, start = self._world, self.log, self.partition.log.log_start_offset
        settings = self.partition.log.settings
        if settings.retention_bytes >= 0:
            return  # The ledger does not know how large the leader's log was.
        now_ms = world.loop.outside.machine.wall_ms()
        expired_ms, import_ms = now_ms - settings.retention_ms, now_ms - OLD_AGE_MS // 2
        delay_ms = self._arrival_delay_ms(import_ms)

        def aged_from(entry: Entry) -> int:
            timestamp = entry.record.timestamp
            return timestamp + delay_ms if timestamp < import_ms else timestamp

        gone = [log.entries[at] for at in range(log.deletion_asked, start) if at in log.entries]
        recent = [entry for entry in gone if aged_from(entry) > expired_ms]
        if lost := list(filter(world.ledger.survives_compaction, recent)):
            world.findings.violate(NOT_DELETED, f"{self.name} has lost {lost[:3]}")

    def _arrival_delay_ms(self, import_ms: int) -> int:
        """Return how long after its timestamp a record older than `import_ms` begins to age."""
        world, partitions = self._world, self._world.cluster.partitions
        if world.emulates_kafka or self.partition.topic_id in partitions.ever_compacted:
            return 0
        # A copied segment ages from its largest timestamp if that is recent, as a marker's is, and
        # a wrong clock spoils a file's time. Only the start of the run then limits the age.
        is_exact = (
            "follower clock" not in world.parts
            and all(batch.values for batch in partitions.log(self.log.key).batches.values())
            and all(entry.record.timestamp < import_ms for entry in self.log.entries.values())
        )
        return OLD_AGE_MS if is_exact else OLD_AGE_MS - int(world.loop.now * 1000)

    def describe_pending_work(self) -> str:
        """Describe an unfinished move or an overdue compaction, or return "" if there is none.

        The text changes whenever compaction makes progress.
        """
        log, broker = self.partition.log, self._world.cluster.nodes[self._node_id].broker
        replicas = replicas_of(broker) if broker else None
        if replicas and replicas.alter_log_dirs.copy_of(log):
            return f"{self.name} is still being moved"
        sealed = log.segments.all[:-1]
        first_dirty = max(self._first_dirty(), log.log_start_offset)
        dirty = sum(each.size for each in sealed if each.base_offset >= first_dirty)
        is_due = dirty > log.settings.min_cleanable_dirty_ratio * sum(each.size for each in sealed)
        if not is_due or "compact" not in log.settings.cleanup_policy:
            return ""
        return f"{self.name} is due for compaction of {log.size_bytes} bytes from {first_dirty} on"

    def _first_dirty(self) -> int:
        """Return the offset up to which the cleaner believes that it has compacted the replica."""
        log, broker = self.partition.log, self._world.cluster.nodes[self._node_id].broker
        for directory in directories_of(broker) if broker else ():
            offset = directory.checkpoints.first_dirty(log)
            if log in directory.logs.values() and offset <= log.log_end_offset:
                return offset
        return 0

    def describe_reading(self) -> str:
        """Describe where `check_records` is. The text is new whenever it makes progress."""
        where = f"offset {self._checked_end} in pass {self._passes}"
        return f"{self.name} cannot be read beyond {where}"

    async def check_records(self, client: ProtocolClient) -> None:
        self._passes += 1
        partition, offset = self.partition, 0
        first_dirty = 0 if self._node_id in self._world.wrongly_compacted else self._first_dirty()
        log, version = partition.log, partition.log.segments.version
        # Short reads depend on more index entries.
        max_bytes = _FEW_BYTES if self._world.is_damaged else _MANY_BYTES
        last: dict[bytes | None, Entry] = {}
        while (offset := max(offset, partition.log.log_start_offset)) < partition.high_watermark:
            if partition.retired:
                return
            self._checked_end = offset
            try:
                offset, entries = await self.fetch(client, offset, max_bytes)
            except KafkaError as error:
                if error.code is ErrorCode.NETWORK_EXCEPTION:
                    # With cold reads of tiny index blocks, a large fetch can outlast the timeout.
                    max_bytes = max(max_bytes // 8, _FEW_BYTES)
                await asyncio.sleep(0.2)
                continue
            if partition.log is not log:
                # A move has replaced the log with a copy, which may be less compacted.
                await self.check_records(client)
                return
            for entry in entries:
                if entry.offset < first_dirty and (older := last.get(entry.record.key)):
                    self._world.findings.violate(COMPACTED, f"{self.name} has {older} and {entry}")
                last[entry.record.key] = entry
        for key, entry in last.items():
            newest = entry.log.newest[key]
            if newest.offset < partition.log.log_start_offset:
                continue  # The replica's own retention has overtaken the audit.
            if newest is not entry and not self._world.ledger.is_deleted(newest):
                if newest.record.value is None and log.segments.version != version:
                    # Compaction may have removed the value and its tombstone during the audit.
                    await self.check_records(client)
                    return
                self._world.findings.violate(LAST_VALUE, f"{self.name} has {entry}, not {newest}")


def serving_replicas(world: World) -> list[Replica]:
    return [
        Replica(world, node_id, partition)
        for node_id, node in world.cluster.nodes.items()
        if node.is_serving and node.broker is not None
        for partition in partitions_of(node.broker)
        if partition.topic in (*world.topics, COPIES)
    ]


async def auditor(world: World, name: str, random: Random) -> None:
    """Fetch from random offsets of random replicas while the faults last."""
    client = ProtocolClient(world.cluster, name)
    while not world.is_calm:
        await world.pause(random)
        if found := serving_replicas(world):
            replica = pick(random, found)
            replica.check_deletions()
            start, end = replica.partition.log.log_start_offset, replica.partition.high_watermark
            offset = pick(random, range(start, max(start, end) + 1))
            with suppress(KafkaError):
                await replica.fetch(client, offset, pick(random, (_FEW_BYTES, _MANY_BYTES)))


class Audit(Part):
    """The part that checks the final content of every combined run."""

    def __init__(self, world: World) -> None:
        self._world = world
        self._reading: Callable[[], str] = lambda: ""

    def patches(self) -> Patches:
        return [watch_log_messages(self._check_message)]

    async def finish(self) -> None:
        world = self._world
        await world.settle()
        goals = [partial(self._describe_unmet_goal, reader) for reader in world.goals]
        await asyncio.gather(*map(self._wait_while_advancing, goals))
        for name in world.restarts:
            world.loop.machine(name).crash(power=False)

    async def check(self) -> None:
        world = self._world
        await self._audit()
        world.ledger.check_early_acknowledgements()
        world.ledger.check_transactions()
        await self._wait_while_advancing(self._describe_pending_work)
        world.log_event("all nodes crash before the second audit")
        for node in world.cluster.nodes.values():
            node.crash(power="fsync" in world.parts)
        await self._audit()

    def _describe_unmet_goal(self, reader: str) -> str:
        entries = list(islice(self._world.goals[reader](), 3))
        return f"{reader} did not get {entries}" if entries else ""

    def _describe_reading(self) -> str:
        return self._reading()

    def _describe_pending_work(self) -> str:
        replicas = serving_replicas(self._world)
        return "; ".join(filter(None, map(Replica.describe_pending_work, replicas)))

    async def _audit(self) -> None:
        world = self._world
        await world.settle()
        self._reading = lambda: "the audit has not started"
        world.loop.machine(world.unique("audit")).start(self._read_all_replicas)
        await self._wait_while_advancing(self._describe_reading)

    async def _wait_while_advancing(self, describe: Callable[[], str]) -> None:
        """Wait until `describe` returns "". Each new text restarts the time limit, because short
        reads and tiny compaction steps take long on a slow disk. A repeated text is no progress.
        """
        seen: set[str] = set()

        def describe_known() -> str:
            return obstacle if (obstacle := describe()) in seen else ""

        while obstacle := describe():
            seen.add(obstacle)
            await self._world.cluster.until(RECOVERY_TIMEOUT_S, describe_known)

    async def _read_all_replicas(self) -> None:
        with closing(ProtocolClient(self._world.cluster, "audit")) as client:
            for replica in serving_replicas(self._world):
                self._reading = replica.describe_reading
                replica.check_log_start()
                await replica.check_records(client)
        self._reading = lambda: ""

    def _check_message(self, record: logging.LogRecord) -> None:
        world, message = self._world, record.getMessage()
        machine, cluster = world.loop.current.machine, world.cluster
        world.log_event(f"  {machine.name} logs {record.levelname} {message}")
        if record.levelno < logging.WARNING or world.is_damaged or not _DAMAGE.search(message):
            return
        if message.endswith("index is missing"):
            return  # A segment's files are created and renamed one by one, as in Kafka.
        if world.unreadable or UNREADABLE in message:
            return  # A read has failed. `Repairs` still judges each segment that is marked.
        is_torn = any(
            node.machine is machine and cluster.unclean_shutdowns.has_ever_lost_power(node_id)
            for node_id, node in cluster.nodes.items()
        )
        world.findings.require(is_torn, NO_FALSE_ALARM, f"{machine.name} logs: {message}")
