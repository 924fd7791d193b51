"""A replica manager with a log flusher, on a simulated disk that can lose power."""

import asyncio
import random
import uuid
from typing import Any

from harness.waiting import eventually
from unit.log.making import BROKER, batch

from minikafka.protocol.records.metadata import ConfigRecord, PartitionRecord, TopicRecord
from minikafka.records.batch import read_header, walk
from minikafka.runtime.clock import AgeClock, WallClock
from minikafka.runtime.slices import run_to_completion
from minikafka.runtime.tasks import Scope
from minikafka.server.log.directories.directory import LogDirectory
from minikafka.server.log.directories.journal import JOURNAL_FOLDER
from minikafka.server.log.formats.checkpoints import MetaProperties
from minikafka.server.log.recovery.journal_index import index_journal
from minikafka.server.metadata.delta import MetadataDelta
from minikafka.server.metadata.image import MetadataImage
from minikafka.server.metadata.replay import replay_record
from minikafka.server.replication.partition import Partition
from minikafka.server.replication.purgatory import Purgatory
from minikafka.server.replication.replica_manager import ReplicaManager
from minikafka.server.replication.storage.log_flusher import LogFlusher
from minikafka.server.settings.broker import BrokerSettings
from minikafka.sim.disk import SimDisk

CLUSTER_ID = "Nj5GKOPgT4q9kBth5aocGg"
JOURNAL = f"/d/{JOURNAL_FOLDER}"


def reader(data: bytes) -> Any:
    return lambda size, position: data[position : position + size]


class Broker:
    """`fsyncs` lists the flushes of segments and of the journal's files."""

    def __init__(self, paths: tuple[str, ...] = ("/d",), seed: int = 11, **configs: str) -> None:
        self.disk, self.paths = SimDisk(seed), paths
        mount = self.disk.mount()
        for number, path in enumerate(paths, 7):
            directory_id = uuid.UUID(int=number << 80)
            LogDirectory.write_meta(mount, path, MetaProperties(1, CLUSTER_ID, directory_id))
        mount.fsync_dir_now("/")
        own = {"node.id": "1", "process.roles": "broker,controller", "log.dirs": ",".join(paths)}
        self.settings = BrokerSettings.parse(own | dict(BROKER) | configs)
        self.image = MetadataImage()
        self.offline: list[str] = []
        self.failures: list[BaseException] = []
        self.fsyncs: list[str] = []
        self.disk.note = self._note
        self._open()
        self._start_flusher()

    def _open(self) -> None:
        loop, wall_clock, mount = asyncio.get_running_loop(), WallClock(), self.disk.mount()
        self.age_clock = AgeClock(loop, wall_clock)
        self.purgatory = Purgatory(loop)
        self.scope = Scope("test", lambda _, error: self.failures.append(error))
        self.directories = [LogDirectory.open(mount, path, node_id=1) for path in self.paths]
        self.directory = self.directories[0]
        self.replicas = ReplicaManager(
            settings=self.settings,
            image=self.image,
            directories=self.directories,
            purgatory=self.purgatory,
            wall_clock=wall_clock,
            random=random.Random(self.disk.generation),
            on_offline=lambda directory, _: self.offline.append(directory.path),
        )
        self.journals = self.replicas.log_manager.journals

    def _start_flusher(self) -> None:
        LogFlusher(
            settings=self.settings,
            replicas=self.replicas,
            purgatory=self.purgatory,
            age_clock=self.age_clock,
            scope=self.scope,
        ).start()

    def _note(self, *event: object) -> None:
        if event[0] == "fsync" and str(event[1]).endswith((".log", "/0", "/1")):
            self.fsyncs.append(str(event[1]))

    async def crash(self, *, power: bool = True) -> None:
        await self.close()
        self.disk.crash(power)

    async def stop(self) -> None:
        await self.replicas.close(broker_epoch=1)
        await self.crash(power=False)

    async def start(self) -> None:
        """Start after `crash` or `stop`, in the order in which a node does."""
        self._open()
        run_to_completion(self.replicas.recover_logs())
        await self.journals.flush_recovered()
        self.replicas.load()
        self._start_flusher()

    async def checkpoint(self) -> None:
        for directory in self.directories:
            await self.journals.try_again(directory)
            await directory.checkpoint_journal(is_periodic=True)
            await directory.checkpoints.write_recovery_points()

    def commit(self, *records: Any) -> None:
        delta = MetadataDelta()
        for record in records:
            delta.track(self.image, record)
            replay_record(self.image, record)
        self.replicas.publish(self.image, delta)

    def topic(
        self,
        name: str,
        topic_id: uuid.UUID | None = None,
        directory: LogDirectory | None = None,
        **configs: str,
    ) -> Partition:
        topic_id = topic_id or uuid.uuid4()
        fields = {"replicas": [1], "isr": [1], "leader": 1, "leader_epoch": 0, "partition_epoch": 0}
        if directory:
            fields["directories"] = [directory.meta.directory_id]
        self.commit(
            *[self.config(name, key.replace("_", "."), value) for key, value in configs.items()],
            TopicRecord(name=name, topic_id=topic_id),
            PartitionRecord(partition_id=0, topic_id=topic_id, **fields),
        )
        return self.replicas.partition(name, 0)

    def config(self, topic: str, name: str, value: str) -> ConfigRecord:
        return ConfigRecord(resource_type=2, resource_name=topic, name=name, value=value)

    def flushed_end(self, partition: Partition) -> int:
        """Return the log end offset that the segments would have after any power failure."""
        end = 0
        for base in partition.log.segments.base_offsets:  # type: ignore[attr-defined]
            path = f"{partition.log.directory}/{base:020d}.log"
            for _, header in walk(self.disk.surely(path) or b""):
                end = header.next_offset
        return end

    def surely_end(self, partition: Partition) -> int:
        """Return the log end offset that would survive any power failure, with the journal."""
        end = self.flushed_end(partition)
        files = [reader(data) for name in "01" if (data := self.disk.surely(f"{JOURNAL}/{name}"))]
        entries = run_to_completion(index_journal(files)).logs.get(partition.log_id)
        for entry in entries.beyond(end) if entries else ():
            end = entry.end_offset if entry.start_offset <= end else end
        return end

    async def close(self) -> None:
        self.age_clock.close()
        await self.scope.close()
        assert not self.failures


def produce(partition: Partition, count: int = 1, size: int = 100, acks: int = 1) -> int:
    made = batch(count, size=size)
    return partition.append(made, read_header(made), acks=acks, wall_ms=0).required_offset


async def acknowledged(broker: Broker, partition: Partition, end: int, acks: int = 1) -> None:
    """Wait until the records below `end` can be acknowledged."""
    while not partition.is_acknowledged(end, acks):
        assert len(broker.scope), "no flush is in progress"
        await asyncio.sleep(0)


async def all_flushed(broker: Broker) -> None:
    """Wait until the flusher is idle."""
    await eventually(lambda: not len(broker.scope), what="the flusher to be idle", interval_s=0)
