"""Asks other brokers whether their replicas of the damaged partitions are damaged too.

The metadata shows damage only while a replica stays out of the ISR. DescribeLogDirs always shows
it, so a replica can find out whether a repair is possible without giving up its role.

See docs/design/replication.md#stepping-aside.
"""

from __future__ import annotations

import asyncio
import logging
from collections import defaultdict
from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING

from minikafka.channel.errors import ChannelError
from minikafka.channel.identity import REPAIR_CLIENT
from minikafka.protocol.errors import KafkaError
from minikafka.protocol.messages.describe_log_dirs import (
    DescribableLogDirTopic,
    DescribeLogDirsRequest,
)
from minikafka.server.replication.follower.leader_endpoint import LeaderEndpoint
from minikafka.server.replication.repair.damaged_replica import PeerReport

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

    from minikafka.server.replication.follower.fetcher_context import FetcherContext
    from minikafka.server.replication.repair.damaged_replica import DamagedReplica

_LOG = logging.getLogger("minikafka.replicas")

_TIMEOUT_S = 3.0
_MIN_INTERVAL_S = 0.2
_MAX_INTERVAL_S = 5.0
_PAUSE_PER_REPLICA_S = 0.005


def pause_after_report_s(replica_count: int) -> float:
    """Return the shortest pause between two requests about `replica_count` replicas.

    Even an idle cluster changes its metadata twice per second, so the pause must limit the cost.
    """
    return min(max(replica_count * _PAUSE_PER_REPLICA_S, _MIN_INTERVAL_S), _MAX_INTERVAL_S)


class PeerReports:
    """Keeps the `damaged` replicas informed, with one task for each broker that shares one.

    `on_report` is called with the replicas that a broker has just been asked about.
    """

    def __init__(
        self,
        context: FetcherContext,
        damaged: Iterable[DamagedReplica],
        on_report: Callable[[list[DamagedReplica]], None],
    ) -> None:
        self._context = context
        self._damaged = damaged
        self._on_report = on_report
        self._watches: dict[int, tuple[asyncio.Task[None], asyncio.Event]] = {}

    def ask_soon(self, replica: DamagedReplica) -> None:
        """Ask the brokers that share a partition with `replica`, and then keep asking them."""
        for peer in replica.active_peers():
            if peer not in self._watches:
                is_due = asyncio.Event()
                watch = partial(self._watch, peer, is_due)
                task = self._context.scope.keep_running(watch, f"ask broker {peer}")
                self._watches[peer] = task, is_due
            self._watches[peer][1].set()

    def close(self) -> None:
        for task, _ in list(self._watches.values()):
            task.cancel()

    async def _watch(self, peer: int, is_due: asyncio.Event) -> None:
        context = self._context
        endpoint = LeaderEndpoint(peer, REPAIR_CLIENT.format(context.settings.node_id), context)
        try:
            while shared := [each for each in self._damaged if peer in each.active_peers()]:
                is_due.clear()
                epoch = context.image.brokers[peer].epoch
                reports = await _ask(endpoint, shared)
                for each in shared:
                    key = each.partition.topic, each.partition.index
                    each.peer_reported(peer, epoch, reports.get(key))
                self._on_report(shared)
                await asyncio.sleep(pause_after_report_s(len(shared)))
                with suppress(TimeoutError):
                    async with asyncio.timeout(_MAX_INTERVAL_S):
                        await is_due.wait()
        finally:
            endpoint.disconnect()
        del self._watches[peer]


async def _ask(
    endpoint: LeaderEndpoint, replicas: list[DamagedReplica]
) -> dict[tuple[str, int], PeerReport]:
    """Return a broker's reports by partition. There are none if it fails or refuses to answer."""
    indexes = defaultdict(list)
    for each in replicas:
        indexes[each.partition.topic].append(each.partition.index)
    topics = [DescribableLogDirTopic(topic=name, partitions=indexes[name]) for name in indexes]
    try:
        async with asyncio.timeout(_TIMEOUT_S):
            if not await endpoint.connect():
                return {}
            response = await endpoint.describe_log_dirs(DescribeLogDirsRequest(topics=topics))
    except (ChannelError, KafkaError, TimeoutError) as error:
        _LOG.debug("cannot ask another broker about its replicas: %r", error)
        endpoint.disconnect()
        return {}
    return {
        (topic.name, each.partition_index): PeerReport(
            bool(each.repair_state), each.first_remaining_offset, each.partition_size
        )
        for directory in response.results
        for topic in directory.topics
        for each in topic.partitions
        if not each.is_future_key
    }
