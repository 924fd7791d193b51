"""Collects all of a node's metrics on its event loop, yielding regularly to other requests."""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING

from minikafka.runtime.slices import in_slices
from minikafka.server.metrics.partition_offsets import EARLIEST, LATEST, PartitionOffsets
from minikafka.server.metrics.series.cluster import ClusterSeries
from minikafka.server.metrics.series.configs import write_unapplied_configs
from minikafka.server.metrics.series.groups import GroupSeries
from minikafka.server.metrics.series.log_tails import LogTails
from minikafka.server.metrics.series.memory import write_objects
from minikafka.server.metrics.series.process import (
    LoopLoad,
    write_authentications,
    write_certificates,
    write_connections,
    write_descriptors,
    write_revocation_lists,
)
from minikafka.server.metrics.series.quorum import QuorumSeries
from minikafka.server.metrics.series.replicas import (
    write_directories,
    write_replicas,
    write_space_levels,
)
from minikafka.server.metrics.series.requests import RequestTimes
from minikafka.server.metrics.series.share_groups import find_shared, write_backlog
from minikafka.server.metrics.series.traffic import BrokerTraffic
from minikafka.server.metrics.status import Phase

if TYPE_CHECKING:
    from minikafka.runtime.disk import Disk
    from minikafka.server.broker_services.node_services import BrokerServices
    from minikafka.server.metrics.exposition import Exposition
    from minikafka.server.metrics.status import NodeStatus
    from minikafka.server.settings.broker import BrokerSettings


class Scraper:
    """Collects a node's Prometheus metrics, and holds the state that is kept from one scrape to the
    next.

    Each group of metrics is set up once the node has started the component that it measures.
    """

    def __init__(self, settings: BrokerSettings, status: NodeStatus, disk: Disk) -> None:
        self._settings = settings
        self._status = status
        self._disk = disk
        self._one_at_a_time = asyncio.Lock()
        self._load = LoopLoad()
        self._quorum: QuorumSeries | None = None
        self._cluster: ClusterSeries | None = None
        self._broker: _BrokerScraper | None = None
        self._requests: RequestTimes | None = None
        status.watchers.append(self._follow)

    def _follow(self, phase: Phase) -> None:
        quorum, dispatcher = self._status.quorum, self._status.dispatcher
        if quorum is not None and self._quorum is None:
            self._quorum = QuorumSeries(quorum)
            self._cluster = ClusterSeries(quorum, self._settings)
        if quorum is not None and dispatcher is not None:
            if phase is Phase.UNFENCING:
                self._broker = _BrokerScraper(dispatcher.services)
                quorum.on_publish(self._broker.traffic.publish)
            elif phase is Phase.RUNNING:
                self._requests = RequestTimes(dispatcher)

    async def write(self, out: Exposition) -> None:
        """Write all metrics that are available in the node's current phase of startup, operation or
        shutdown.
        """
        async with self._one_at_a_time:
            self._load.write(out)
            write_unapplied_configs(out, self._status.unapplied_configs())
            await in_slices(write_objects(out, self._status))
            await in_slices(write_descriptors(out))
            await in_slices(write_connections(out, self._status.listeners))
            write_authentications(out, self._status.listeners)
            write_certificates(out, self._status.listeners)
            write_revocation_lists(out, self._status.listeners)
            write_directories(out, self._settings, self._disk)
            if self._status.space is not None:
                write_space_levels(out, self._status.space)
            if self._quorum is not None and self._cluster is not None:
                self._quorum.write(out)
                await in_slices(self._cluster.write(out))
            if self._requests is not None:
                await in_slices(self._requests.write(out))
            if self._broker is not None:
                await self._broker.write(out)


class _BrokerScraper:
    def __init__(self, services: BrokerServices) -> None:
        self._services = services
        self.traffic = BrokerTraffic(services.replicas)
        self._tails = LogTails(services.replicas)
        services.scope.keep_running(self._tails.run, "log-tails")
        self._groups = GroupSeries(services.groups)
        self._starts = PartitionOffsets(services, EARLIEST)
        self._ends = PartitionOffsets(services, LATEST)

    async def write(self, out: Exposition) -> None:
        await in_slices(write_replicas(out, self._services))
        await in_slices(self._tails.write(out))
        await in_slices(self.traffic.write(out))
        await in_slices(self._groups.write_members(out))
        consumed: dict[str, set[int]] = {}
        await in_slices(find_shared(self._services, consumed))
        await in_slices(self._groups.find_consumed(self._services.image, consumed))
        await in_slices(self._starts.request_offsets(consumed))
        await in_slices(self._ends.request_offsets(consumed))
        await self._starts.wait_for_responses()
        await self._ends.wait_for_responses()
        await in_slices(self._groups.write_offsets(out, self._starts, self._ends))
        await in_slices(self._groups.write_omitted(out, consumed, self._starts, self._ends))
        await in_slices(self._groups.write_unsubscribed(out))
        await in_slices(write_backlog(out, self._services, self._starts, self._ends))
