"""Reads and does, inside a minikafka node, what Kafka's tests read and do inside a Java broker."""

import asyncio
import errno
from pathlib import Path
from typing import Any
from unittest.mock import patch

from minikafka.protocol.principal import KafkaPrincipal
from minikafka.server.dispatch.throttling import Throttler
from minikafka.server.log.directories.directory import LogDirectory
from minikafka.server.metrics.series.cluster import ClusterSeries
from minikafka.server.network.connection import Connection
from minikafka.server.node.broker import Broker
from minikafka.server.node.log_directories import LogDirectories
from minikafka.server.quotas.lookup import find_quota
from minikafka.server.replication.replica_manager import ReplicaManager
from minikafka.server.replication.throttling import lists_replica


class Probe:
    """The methods that the JVM calls by name. Their arguments and results travel as JSON."""

    def __init__(self, node: Broker, principals: dict[str, str]) -> None:
        self._node = node
        self._principals = principals
        self._is_running = False
        self._series: ClusterSeries | None = None
        self._throttle_times_ms: dict[str, int] = {}
        self._assign_principals()
        self._watch_throttling()

    def _watch_throttling(self) -> None:
        original = Throttler.serve

        def serve(throttler: Throttler, handle: Any, api: Any, context: Any, *rest: Any) -> None:
            connection = context.exchange.connection
            original(throttler, handle, api, context, *rest)
            if connection in throttler._muted_until:
                self._throttle_times_ms[context.client_id] = max(1, throttler.mute(connection, 0))

        patch.object(Throttler, "serve", serve).start()

    def _assign_principals(self) -> None:
        original = Connection.__init__

        def connect(connection: Connection, *arguments: Any) -> None:
            original(connection, *arguments)
            if principal := self._principals.get(connection.listener):
                kind, _, name = principal.partition(":")
                connection.principal = KafkaPrincipal(kind, name)

        patch.object(Connection, "__init__", connect).start()

    def started(self) -> None:
        self._is_running = True
        if self._node.controller and self._node.quorum:
            self._series = ClusterSeries(self._node.quorum, self._node._settings)

    def set_principals(self, principals: dict[str, str]) -> None:
        """Give new connections a principal by listener name, as the test's Java plugin would."""
        self._principals = principals

    def state(self) -> dict[str, object]:
        node, quorum = self._node, self._node.status.quorum
        if quorum is None:
            return {}
        return {
            "isRunning": self._is_running,
            "appliedOffset": quorum.image.offset,
            "endOffset": quorum.log_end_offset,
            "leader": quorum.leader_id,
            "epoch": quorum.leader_epoch,
            "brokerEpoch": node._server.broker_epoch if node._server else -1,
            "ports": {name: port for name, _, port in node.addresses + node.controller_addresses},
        }

    def unclean_elections(self) -> int:
        return self._series._unclean_elections if self._series else 0

    def dynamic_configs(self) -> dict[str, dict[str, str]]:
        """Return the dynamic broker configs that are in effect."""
        dynamic, node_id = self._node._dynamic_config, self._node._settings.node_id
        in_effect = dynamic.settings.originals.items()
        return {
            "cluster": dict(in_effect & dynamic._image.cluster_configs.items()),
            "broker": dict(in_effect & dynamic._image.broker_configs(node_id).items()),
        }

    def quota(self, key: str, user: str, client_id: str) -> float | None:
        assert self._node.quorum, "the node must be running"
        quota = find_quota(self._node.quorum.image.client_quotas, key, user, client_id)
        return None if quota is None else quota.limit

    def throttle_time_ms(self, client_id: str) -> int | None:
        return self._throttle_times_ms.get(client_id)

    def connections(self, ip: str) -> dict[str, int | None]:
        assert self._node._server, "the node must be a broker"
        quotas = self._node._server.listeners.connection_quotas
        return {
            "count": quotas.by_ip.get(ip, 0),
            "maxCount": quotas._limits.connections_allowed_from(ip),
            "maxRate": quotas.ip_rates.get(ip, quotas.default_ip_rate),
        }

    def replication_quota(self, role: str) -> dict[str, float]:
        quota = {
            "leader": self._replicas.follower_fetches._quota,
            "follower": self._replicas.fetcher_manager.quota,
            "alterLogDirs": self._replicas.alter_log_dirs._quota,
        }[role]
        now_ms = int(asyncio.get_running_loop().time() * 1000)
        return {"limit": quota.limit, "rate": quota._total * 1000 / quota._elapsed_ms(now_ms)}

    def is_throttled(self, topic: str, index: int, role: str) -> bool:
        settings = self._replicas.partition(topic, index).log.settings
        listed = getattr(settings, f"{role}_replication_throttled_replicas")
        return lists_replica(listed, index, self._node._settings.node_id)

    def replica(self, topic: str, index: int) -> dict[str, object] | None:
        replicas = self._directories.replicas or ()
        found = next((p for p in replicas if (p.topic, p.index) == (topic, index)), None)
        if found is None:
            return None
        return {
            "isLeader": found.is_leader,
            "leader": found.leader,
            "isr": sorted(found.isr),
            "getLeaderEpoch": found.leader_epoch,
            "highWatermark": found.high_watermark,
            "lastStableOffset": found.log.last_stable_offset(found.high_watermark),
            "logStartOffset": found.log.log_start_offset,
            "logEndOffset": found.log.log_end_offset,
            "segments": list(found.log.segments.base_offsets),
            "directory": found.log.directory,
        }

    def log_config(self, topic: str = "", index: int = 0) -> dict[str, object]:
        """Return the settings of a log, or without a topic those that a new log would get."""
        replicas = self._replicas
        settings = (
            replicas.partition(topic, index).log.settings if topic else replicas._configs.of("")
        )
        return {
            key: ",".join(value) if isinstance(value, tuple | frozenset) else value
            for key, declared in settings.declarations.items()
            if (value := getattr(settings, declared.attribute)) is not None
        }

    def first_dirty_offset(self, topic: str, index: int) -> int | None:
        directory = self._replicas.log_manager.directory_of(topic, index)
        assert directory, "the replica must be online"
        return directory.checkpoints.first_dirty(directory.logs[topic, index])

    def is_online(self, path: str) -> bool:
        return Path(path).resolve() in self._online_directories()

    def fail_directory(self, path: str) -> None:
        directory = self._online_directories()[Path(path).resolve()]
        self._replicas.directory_failed(directory, OSError(errno.EIO, "failed by the test"))

    def _online_directories(self) -> dict[Path, LogDirectory]:
        online = self._replicas.log_manager.online_directories
        return {Path(each.path).resolve(): each for each in online}

    def roll(self, topic: str, index: int) -> bool:
        """Start a new segment, and return whether that succeeded."""
        partition = self._replicas.partition(topic, index)
        try:
            partition.log.roll(self._node._wall_clock.now_ms())
        except OSError as error:
            self._replicas.storage_failed(partition, error)
            return False
        return True

    async def checkpoint_high_watermarks(self) -> None:
        maintenance = self._directories._maintenance
        assert maintenance, "the broker must be running"
        for directory in list(self._replicas.log_manager.online_directories):
            try:
                await maintenance._checkpoint_high_watermarks(directory)
            except OSError as error:
                self._replicas.directory_failed(directory, error)

    @property
    def _directories(self) -> LogDirectories:
        assert self._node._log_directories, "the node must have opened its directories"
        return self._node._log_directories

    @property
    def _replicas(self) -> ReplicaManager:
        assert self._directories.replicas is not None, "the broker must be running"
        return self._directories.replicas
