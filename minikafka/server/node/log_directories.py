"""The log directories of this node and the replicas in them: opened, kept in order, closed.

A directory is locked from `open` to the end. Its failure takes its replicas offline; the node goes
on while another directory is left, and the one that fails is not the metadata log's.

An empty directory beside others that are not is a new one, or the mount point of a disk that is not
there. It is offline, and stays empty, if the metadata have replicas of this broker in a directory
that is missing. So nothing is written below a mount point, to be hidden when the disk is back.
"""

from __future__ import annotations

import logging
from typing import TYPE_CHECKING

from minikafka.server.log.directory import LogDirectory
from minikafka.server.metadata.directory_ids import names_a_directory
from minikafka.server.raft_runtime.storage import Storage, StorageError, format_directory
from minikafka.server.replication.replica_manager import ReplicaManager
from minikafka.server.replication.storage.log_cleaner import LogCleaner
from minikafka.server.replication.storage.log_flusher import LogFlusher
from minikafka.server.replication.storage.maintenance import Maintenance

if TYPE_CHECKING:
    from collections.abc import Callable
    from random import Random
    from uuid import UUID

    from minikafka.runtime.clock import AgeClock, WallClock
    from minikafka.runtime.disk import Disk
    from minikafka.runtime.tasks import Scope
    from minikafka.server.log.checkpoints import MetaProperties
    from minikafka.server.metadata.image import MetadataImage
    from minikafka.server.node.dynamic_config import DynamicBrokerConfig
    from minikafka.server.replication.purgatory import Purgatory
    from minikafka.server.settings.broker import BrokerSettings

_LOG = logging.getLogger("minikafka.storage")


class LogDirectories:
    """Owns the open directories and, once loaded, their replicas and background tasks: flushing,
    retention, cleaning. `on_fatal` is called for a failure that ends the node, `on_offline` when a
    directory has failed that it can do without.
    """

    def __init__(
        self,
        *,
        settings: BrokerSettings,
        disk: Disk,
        purgatory: Purgatory,
        wall_clock: WallClock,
        age_clock: AgeClock,
        random: Random,
        scope: Scope,
        on_fatal: Callable[[Exception], None],
        on_offline: Callable[[], None],
    ) -> None:
        self._settings = settings
        self._disk = disk
        self._purgatory = purgatory
        self._wall_clock = wall_clock
        self._age_clock = age_clock
        self._random = random
        self._scope = scope
        self._on_fatal = on_fatal
        self._on_offline = on_offline
        self._metadata_directory = ""
        self._directories: list[LogDirectory] = []
        self._unformatted: dict[str, MetaProperties] = {}
        self._replicas: ReplicaManager | None = None
        self._maintenance: Maintenance | None = None
        self._cleaner: LogCleaner | None = None
        self._is_ending = False

    @property
    def replicas(self) -> ReplicaManager | None:
        """Once loaded, until they are closed."""
        return self._replicas

    # -- life -------------------------------------------------------------------------------------

    def open(self, storage: Storage) -> None:
        """Lock the directories. LogDirectoryError, OSError."""
        self._metadata_directory = storage.metadata_directory
        self._unformatted = storage.unformatted
        for path in storage.directory_ids:
            if path not in storage.unformatted:
                self._open(path, storage.cluster_id)

    def _open(self, path: str, cluster_id: str) -> None:
        node_id = self._settings.node_id
        directory = LogDirectory.open(self._disk, path, node_id=node_id, cluster_id=cluster_id)
        self._directories.append(directory)

    def _open_new(self, image: MetadataImage) -> None:
        """Format and open the empty directories, unless one of them may belong to a disk that is
        not mounted.
        """
        if not self._unformatted:
            return
        here = {*self.online_directory_ids(), *(m.directory_id for m in self._unformatted.values())}
        count = sum(
            names_a_directory(directory) and directory not in here
            for _, _, partition in image.partitions()
            if (directory := partition.directory_of(self._settings.node_id)) is not None
        )
        for path, meta in self._unformatted.items():
            if count:
                text = (
                    f"{path} is empty, and a log directory with {count} partitions of this broker "
                    "is missing. Is it mounted? An empty disk in its place must be formatted: "
                    "minikafka storage format --ignore-formatted"
                )
                if not self._directories:
                    raise StorageError(text)
                _LOG.error("log directory %s is offline: %s", path, text)
            else:
                format_directory(self._disk, path, meta)
                self._open(path, meta.cluster_id)

    def load(self, image: MetadataImage) -> ReplicaManager:
        """Open the logs of the replicas that the metadata puts here; flushing begins.

        StorageError when the directory of the metadata log has failed meanwhile.
        """
        self._open_new(image)
        replicas = ReplicaManager(
            settings=self._settings,
            image=image,
            directories=self._directories,
            purgatory=self._purgatory,
            wall_clock=self._wall_clock,
            random=self._random,
            on_offline=self._directory_offline,
        )
        replicas.load()
        online = [directory.path for directory in replicas.log_manager.online_directories]
        if self._metadata_directory in set(self._settings.log_dirs).difference(online):
            text = f"{self._metadata_directory}: the metadata log's directory has failed"
            raise StorageError(text)
        LogFlusher(
            settings=self._settings,
            replicas=replicas,
            purgatory=self._purgatory,
            age_clock=self._age_clock,
            scope=self._scope,
        ).start()
        self._replicas = replicas
        return replicas

    def start_background_tasks(self, dynamic_config: DynamicBrokerConfig) -> None:
        """Begin retention, checkpoints and cleaning."""
        replicas = self._replicas
        assert replicas is not None, "they are loaded first"
        self._maintenance = Maintenance(
            settings=self._settings,
            replicas=replicas,
            purgatory=self._purgatory,
            wall_clock=self._wall_clock,
            age_clock=self._age_clock,
            scope=self._scope,
        )
        self._maintenance.start()
        self._cleaner = LogCleaner(
            settings=self._settings,
            replicas=replicas,
            disk=self._disk,
            wall_clock=self._wall_clock,
            age_clock=self._age_clock,
            scope=self._scope,
        )
        dynamic_config.follow(self._cleaner.reconfigure)
        self._cleaner.start()

    async def stop_background_tasks(self) -> None:
        """Stop retention and cleaning; directories that fail from now on are not reported."""
        self._is_ending = True
        if self._maintenance is not None:
            self._maintenance.stop()
        if self._cleaner is not None:
            await self._cleaner.stop()

    async def close(self, broker_epoch: int) -> None:
        """Close the logs and mark what was left clean; nothing if they were never loaded."""
        replicas, self._replicas = self._replicas, None
        if replicas is not None:
            await replicas.close(broker_epoch)
            self._directories = []

    async def abandon(self) -> None:
        """Close the directories that are still open without marking them clean."""
        directories, self._directories = self._directories, []
        for directory in directories:
            await directory.close(clean=False)

    # -- the directories --------------------------------------------------------------------------

    def previous_broker_epoch(self) -> int:
        """The epoch of the clean stop before, -1 unless every directory was left clean."""
        epochs = {directory.previous_broker_epoch for directory in self._directories}
        return epochs.pop() if len(epochs) == 1 else -1

    def online_directory_ids(self) -> list[UUID]:
        """Of the directories that take reads and writes."""
        replicas = self._replicas
        online = self._directories if replicas is None else replicas.log_manager.online_directories
        return [found for found in (d.meta.directory_id for d in online) if found is not None]

    def cordoned_directory_ids(self) -> list[UUID]:
        """Of the directories that get no new replicas."""
        if self._replicas is None:
            return []
        logs = self._replicas.log_manager
        cordoned = [d.meta.directory_id for d in logs.online_directories if logs.is_cordoned(d)]
        return [found for found in cordoned if found is not None]

    def _directory_offline(self, directory: LogDirectory, error: OSError) -> None:
        if self._replicas is None or self._is_ending:
            return  # while its logs are opened, `load` looks at what is left
        if not self._replicas.log_manager.online_directories:
            self._on_fatal(StorageError(f"{directory.path}: no log directory is left: {error}"))
        elif directory.path == self._metadata_directory:
            text = f"{directory.path}: the directory of the metadata log: {error}"
            self._on_fatal(StorageError(text))
        else:
            self._on_offline()
