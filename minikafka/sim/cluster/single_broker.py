"""Additions to the cluster scenario for `--nodes 1`: two storage faults and a durability check.

A single broker has no replica to fall back on, so its guarantees depend on its disk alone.

With `--durability page-cache`, a power loss may lose unflushed records, but a kill may not. At each
response, a created topic must be able to survive any power loss. With `--durability fsync`, so must
each record that is consumed, or acknowledged with acks=all. At the end, no record may have returned
after DeleteRecords reported it as deleted.

The faults `missing disk` and `kill after deletion` need a second disk and a client that deletes
records, so they occur only if `--faults` names them.
"""

import asyncio
from typing import Final

from minikafka.server.log.formats.checkpoints import META_PROPERTIES, MetaProperties
from minikafka.server.raft_runtime.storage import METADATA_LOG
from minikafka.sim.cluster.client_history import ClientHistory, RecordPosition, name_of
from minikafka.sim.cluster.clients import API_TIMEOUT_MS
from minikafka.sim.cluster.cluster import RECOVERY_TIMEOUT_S, SimCluster
from minikafka.sim.cluster.parameters import ClusterParameters, Random
from minikafka.sim.node import LOG_DIR, SECOND_LOG_DIR
from minikafka_client import Admin
from minikafka_client.errors import ClientError
from minikafka_client.fetched import TopicPartition
from minikafka_client.offsets import LATEST

TOPOLOGY: Final = "1"
FAULTS: Final = (
    "kill",
    "power",
    "kill at an operation",
    "power at an operation",
    "clean stop",
    "pause",
    "cut",
    "reset",
    "full disk",
    "failing append",
    "failing fsync",
    "slow disk",
    "stalled disk",
)
MISSING_DISK: Final = "missing disk"
KILL_AFTER_DELETION: Final = "kill after deletion"
STORAGE_FAULTS: Final = (MISSING_DISK, KILL_AFTER_DELETION)
"""The two storage faults of a single-broker simulation: a start without the second disk, and a
crash right after DeleteRecords. They are injected only if `--faults` names them.
"""
DURABLE: Final = "confirmed data survives any power loss"

_UNMOUNTED: Final = "/unmounted"
_LONGEST_RUN_WITHOUT_DISK_S: Final = 4.0
_RETRY_DELAY_S: Final = 0.3
_MOUNT_POINT_SHARE: Final = 0.7
_POWER_SHARE: Final = 0.3


def adapt_parameters(parameters: ClusterParameters) -> ClusterParameters:
    """Return a copy of the parameters of a simulated cluster that is adapted to a single broker.

    There is no failover to wait for, so the faults are shorter and closer together than in a
    cluster. Record values are larger, so that a power loss leaves more batches partly written.
    """
    # A topic that a client creates automatically would lack its configs and its partitions.
    settings = parameters.settings | {"auto.create.topics.enable": "false"}
    if MISSING_DISK in parameters.faults:
        settings["log.dirs"] = f"{LOG_DIR},{SECOND_LOG_DIR}"
    return parameters._replace(
        settings=settings,
        # The checkers excuse every loss at an unclean election, so the topics allow none.
        topics=tuple(topic._replace(durable=False, unclean=False) for topic in parameters.topics),
        faults_for_s=parameters.faults_for_s / 4,
        longest_fault_s=3.0,
        restart_s=min(parameters.restart_s, 0.5),
        value_bytes=2 * parameters.value_bytes,
    )


class SingleBroker:
    """An extension of a one-node simulation that checks that confirmed data would survive a power
    loss.

    It also provides two more faults: a start without the second disk, and a crash right after
    DeleteRecords.
    """

    def __init__(self, cluster: SimCluster, history: ClientHistory) -> None:
        self._cluster = cluster
        self._history = history
        (self._node,) = cluster.nodes.values()
        self._durable_records: set[tuple[RecordPosition, bytes]] = set()
        self._disk_swap = asyncio.Lock()
        self._fault_count = 0
        if not cluster.parameters.dynamic_voters:
            # A single broker is usually started on an empty directory, which it formats itself.
            self._node.replace_files({})
        history.on_topic_created = self._require_durable_topic
        history.on_record_confirmed = self._require_durable_record
        injector = cluster.fault_injector
        injector.clients_are_peers = True
        injector.workload_faults[MISSING_DISK] = self._start_without_second_disk
        injector.workload_faults[KILL_AFTER_DELETION] = self._kill_after_deletion

    def crash_before_final_check(self) -> None:
        """Crash the broker one last time, so that the check at the end of the simulation reads logs
        that have been through crash recovery.

        Do nothing if the run has no faults.
        """
        if self._cluster.parameters.fault_count:
            self._node.crash(power=self._cluster.loop.stream("end").random() < 0.5)

    # -- durability -------------------------------------------------------------------------------

    def _require_durable_topic(self, topic: str) -> None:
        if topic.encode() not in self._node.durable_batches(METADATA_LOG):
            message = f"topic {topic} was created, but a power loss could undo the creation"
            self._cluster.findings.violate(DURABLE, message)

    def _require_durable_record(self, value: bytes, position: RecordPosition, verb: str) -> None:
        is_flushed = self._cluster.partitions.is_flushed(position.topic)
        if not is_flushed or (position, value) in self._durable_records:
            return
        if self._disk_swap.locked() or self._history.may_be_gone(value, position):
            return  # The segment may have been unmounted or deleted since the broker responded.
        if self._node.is_record_durable(
            f"{position.topic}-{position.partition}", position.offset, value
        ):
            self._durable_records.add((position, value))
        else:
            message = f"{name_of(value)} was {verb} at {position}, but is not durable"
            self._cluster.findings.violate(DURABLE, message)

    # -- storage faults ---------------------------------------------------------------------------

    async def _start_without_second_disk(self, random: Random) -> None:
        """Kill the broker and let it start once or twice without its second disk, then mount the
        disk again.

        If the second disk holds no partition of the clients' topics, the broker is only killed.
        """
        # Before the first topic exists, the disk may be unformatted, and the broker cannot miss it.
        image = self._cluster.metadata.image
        await self._cluster.until(
            RECOVERY_TIMEOUT_S, lambda: "" if image.topics else "no topic exists"
        )
        async with self._disk_swap:
            await self._kill_when_running()
            if not self._is_second_disk_in_use():
                # The broker would rightly format a new directory and put new partitions there.
                # Mounting the disk over that directory would then destroy them.
                return
            mount = self._node.disk.mount()
            mount.rename(SECOND_LOG_DIR, _UNMOUNTED)
            if random() < _MOUNT_POINT_SHARE:
                mount.mkdir(SECOND_LOG_DIR)
            mount.fsync_dir_now("/")
            for _ in range(1 + int(random() * 2)):
                await asyncio.sleep(max(0.001, random() * _LONGEST_RUN_WITHOUT_DISK_S))
                await self._kill_when_running()
            mount = self._node.disk.mount()
            if mount.exists(SECOND_LOG_DIR):
                # Mounting the disk hides the files that were written below the mount point.
                self._fault_count += 1
                mount.rename(SECOND_LOG_DIR, f"/hidden-{self._fault_count}")
            mount.rename(_UNMOUNTED, SECOND_LOG_DIR)
            mount.fsync_dir_now("/")

    def _is_second_disk_in_use(self) -> bool:
        """Return whether the metadata assigns a partition of the workload to the second disk."""
        meta = self._node.disk.mount().read_bytes(f"{SECOND_LOG_DIR}/{META_PROPERTIES}")
        directory_id = MetaProperties.decode(meta).directory_id
        names = {topic.name for topic in self._cluster.parameters.topics}
        return any(
            topic.name in names and directory_id in partition.directories
            for topic, _, partition in self._cluster.metadata.image.partitions()
        )

    async def _kill_when_running(self) -> None:
        while self._node.down.is_set():  # noqa: ASYNC110 -- no event signals a start
            await asyncio.sleep(0.01)
        self._node.crash(power=False)

    async def _kill_after_deletion(self, random: Random) -> None:
        """Send DeleteRecords, and crash the broker as soon as the response arrives."""
        self._fault_count += 1
        machine = self._cluster.loop.machine(f"deleter-{self._fault_count}")
        await machine.start(lambda: self._delete_records(random))
        self._node.crash(power=random() < _POWER_SHARE)

    async def _delete_records(self, random: Random) -> None:
        topics = self._cluster.parameters.topics
        topic = topics[int(random() * len(topics))]
        partition = TopicPartition(topic.name, int(random() * topic.partitions))
        share = random()
        while True:
            try:
                async with Admin(self._node.address, api_timeout_ms=API_TIMEOUT_MS) as admin:
                    found = await admin.list_offsets({partition: LATEST})
                    before = int(share * (found[partition].offset + 1))
                    self._history.delete(partition, before)
                    await admin.delete_records({partition: before})
            except ClientError:
                await asyncio.sleep(_RETRY_DELAY_S)
            else:
                self._history.require_deleted(partition, before)
                return
