"""Notifies the controller when a replica is in a different log directory than the cluster metadata
records (KIP-858).

This happens to all replicas on a disk after the disk is replaced. It also happens to new replicas
if the controller lets the broker choose the directory, as Apache Kafka's controller does. The
controller needs to know the right directories to elect new leaders when a directory fails. The
controller also cannot elect a replica whose recorded directory no longer exists.

A broker with a full disk uses the same request to give up its roles. It assigns each replica that
its partition can spare to `NO_SPACE`, and assigns it back when that no longer applies
(docs/design/disks.md#full-brokers). In the same way, it assigns a damaged replica to `DAMAGED`
until that is repaired (docs/design/replication.md#stepping-aside), and a replica that an unexpected
exception has stopped to `FAILED`.

A full directory is not reported as failed, because it would stay offline with all of its replicas
until the broker restarts. A new request or field for it would not work with Kafka's controllers, or
during a rolling upgrade.
"""

from __future__ import annotations

import asyncio
import logging
from contextlib import suppress
from typing import TYPE_CHECKING

from minikafka.protocol.errors import KafkaError
from minikafka.protocol.messages.assign_replicas_to_dirs import (
    AssignReplicasToDirsRequest,
    AssignReplicasToDirsRequestDirectoryData,
    AssignReplicasToDirsRequestPartitionData,
    AssignReplicasToDirsRequestTopicData,
)
from minikafka.protocol.topic_names import INTERNAL_TOPICS
from minikafka.server.disk_reserve import SpaceLevel
from minikafka.server.metadata.directory_ids import (
    DAMAGED,
    FAILED,
    LOST,
    NO_SPACE,
    STEPPED_ASIDE,
)
from minikafka.server.metadata.record_versions import has_directories

if TYPE_CHECKING:
    from random import Random
    from uuid import UUID

    from minikafka.server.controller_runtime.node_to_controller import NodeToControllerChannel
    from minikafka.server.metadata.delta import MetadataDelta
    from minikafka.server.metadata.image import MetadataImage, PartitionImage
    from minikafka.server.node.lifecycle import BrokerLifecycleManager
    from minikafka.server.replication.partition import Partition
    from minikafka.server.replication.replica_manager import ReplicaManager

_LOG = logging.getLogger("minikafka.broker")

_PAUSE_S = 0.5
"""The pause between AssignReplicasToDirs requests. During the pause, the broker's metadata can
catch up and more changes can accumulate.
"""
_MAX_JITTER_S = 0.3
"""Brokers that fill together leave an ISR at different times, so that each sees whether it can
still be spared. Apache Kafka's controller does not check that.
"""
_REPORT_TIMEOUT_S = 10.0
_REPLICAS_PER_REQUEST = 2250
"""The maximum number of replicas per request, which is the same as in Apache Kafka."""


class AssignmentsManager:
    """Reports the actual log directory of a local replica to the controller if the cluster metadata
    records a different directory.
    """

    def __init__(
        self,
        node_id: int,
        *,
        image: MetadataImage,
        replicas: ReplicaManager,
        lifecycle: BrokerLifecycleManager,
        controller: NodeToControllerChannel,
        random: Random,
    ) -> None:
        self._random = random
        self._node_id = node_id
        self._image = image
        self._replicas = replicas
        self._lifecycle = lifecycle
        self._controller = controller
        self._misplaced: dict[tuple[str, int], None] = {}
        self._found = asyncio.Event()
        self._published = asyncio.Event()
        self._is_supported = has_directories(image.metadata_version)
        self._short_directories: dict[UUID | None, SpaceLevel] = {}
        self.check_all()
        replicas.on_started.append(self._started)
        replicas.on_misplaced = self._check

    def publish(self, image: MetadataImage, delta: MetadataDelta) -> None:
        """Check the replicas whose assignment may depend on a metadata change.

        The change may also be the work of an earlier request of this broker that arrived late.
        """
        self._published.set()
        if not self._is_supported and has_directories(image.metadata_version):
            self._is_supported = True
            self.check_all()
        elif self._short_directories and delta.changed_configs:
            self.check_all()  # A topic may have a new min.insync.replicas.
        for key in sorted(delta.changed_partitions):
            found = image.partition(*key)
            if found and (
                self._short_directories
                or not STEPPED_ASIDE.isdisjoint(found.directories)
                or key in self._replicas.failed
                or self._replicas.find(key[0], image.topics[key[0]].topic_id, key[1])
            ):
                self._check(*key)

    async def run(self) -> None:
        """Send AssignReplicasToDirs requests to the controller whenever the cluster metadata
        records the wrong log directory for a local replica. Run until cancelled.

        The broker must already be registered.
        """
        while True:
            if not self._misplaced:
                self._found.clear()
                await self._found.wait()
            if self._short_directories:
                await asyncio.sleep(_MAX_JITTER_S * self._random.random())
            while directories := self._next_directories():
                request = AssignReplicasToDirsRequest(
                    broker_id=self._node_id,
                    broker_epoch=self._lifecycle.broker_epoch,
                    directories=directories,
                )
                try:
                    await self._controller.handle(request, 0, None)
                except KafkaError as error:
                    _LOG.warning(
                        "failed to report replica directories to the controller, retrying: %s",
                        error,
                    )
                await asyncio.sleep(_PAUSE_S)
            if self._misplaced:  # Only replicas whose check has raised are left.
                await asyncio.sleep(_PAUSE_S)

    async def report_damage(self) -> None:
        """Wait for a while until the controller knows which damaged replicas it must not elect."""
        with suppress(TimeoutError):
            async with asyncio.timeout(_REPORT_TIMEOUT_S):
                while any(
                    self._check(each.partition.topic, each.partition.index) == DAMAGED
                    for each in self._replicas.repairs
                ):
                    self._published.clear()
                    await self._published.wait()

    def check_all(self) -> None:
        """Check all of this broker's replicas. Call this when a disk's `SpaceLevel` has changed."""
        self._short_directories = {
            directory.meta.directory_id: directory.space_state.level
            for directory in self._replicas.log_manager.online_directories
            if directory.space_state.level >= SpaceLevel.RESERVE
        }
        for topic, index, _ in self._image.partitions():
            self._check(topic.name, index)

    def _started(self, partition: Partition) -> None:
        self._check(partition.topic, partition.index)

    def _check(self, topic: str, index: int) -> UUID | None:
        """Return the directory to report for a replica, and track it until there is none."""
        directory = None
        try:
            if (directory := self._actual_directory(topic, index)) is None:
                self._misplaced.pop((topic, index), None)
                return None
        except Exception:  # noqa: BLE001  # One replica must not hold up the others.
            _LOG.exception(
                "%s-%d: the check of its directory failed and will be retried", topic, index
            )
        self._misplaced[topic, index] = None
        self._found.set()
        return directory

    def _actual_directory(self, topic: str, index: int) -> UUID | None:
        """Return the id of the log directory that holds a replica if the cluster metadata records a
        different directory. Return `LOST` if the replica's log has been lost, an id of
        `STEPPED_ASIDE` if it should leave the ISR, and None if there is nothing to report to the
        controller.
        """
        found = self._image.partition(topic, index)
        if found is None or self._node_id not in found.replicas or not self._is_supported:
            return None
        recorded = found.directory_of(self._node_id)
        logs = self._replicas.log_manager
        directory = logs.directory_of(topic, index)
        future = self._replicas.alter_log_dirs.future(topic, index)
        replica = self._replicas.find(topic, self._image.topics[topic].topic_id, index)
        actual: UUID | None
        if replica is not None and self._replicas.repairs.should_step_aside(replica):
            actual = DAMAGED
        elif directory is not None and (topic, index) in self._replicas.failed:
            actual = FAILED
        elif future is not None and future.is_reported:
            actual = future.directory.meta.directory_id
        elif directory is None and logs.absent.is_lost((topic, index), found):
            actual = LOST
        else:
            # A new replica has no directory while there is no space to create its log.
            actual = recorded if directory is None else directory.meta.directory_id
            if self._lacks_space(topic, replica, found, actual):
                actual = NO_SPACE
        return None if actual == recorded else actual

    def _lacks_space(
        self,
        topic: str,
        replica: Partition | None,
        partition: PartitionImage,
        directory: UUID | None,
    ) -> bool:
        """Return whether a replica lacks space for its records, and its partition can spare it."""
        limit = SpaceLevel.FULL if topic in INTERNAL_TOPICS else SpaceLevel.RESERVE
        if self._short_directories.get(directory, SpaceLevel.OK) < limit:
            return False
        return partition.can_spare(self._node_id, replica.effective_min_isr if replica else 1)

    def _next_directories(self) -> list[AssignReplicasToDirsRequestDirectoryData]:
        """Return the replicas for the next AssignReplicasToDirs request, grouped by log directory.

        Replicas whose directory is now correct in the cluster metadata are no longer tracked.
        """
        found: dict[UUID, dict[UUID, AssignReplicasToDirsRequestTopicData]] = {}
        count = 0
        for key in list(self._misplaced):
            directory = self._check(*key)
            if directory is None:
                continue
            topic_id = self._image.topics[key[0]].topic_id
            topics = found.setdefault(directory, {})
            if topic_id not in topics:
                topics[topic_id] = AssignReplicasToDirsRequestTopicData(
                    topic_id=topic_id, partitions=[]
                )
            topics[topic_id].partitions.append(
                AssignReplicasToDirsRequestPartitionData(partition_index=key[1])
            )
            count += 1
            if count == _REPLICAS_PER_REQUEST:
                break
        return [
            AssignReplicasToDirsRequestDirectoryData(id=directory, topics=list(topics.values()))
            for directory, topics in found.items()
        ]
