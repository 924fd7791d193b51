"""Keeps a stopped broker in Metadata responses for about as long as Kafka would.

Since librdkafka 2.10, a transactional producer hangs if its group coordinator disappears from
Metadata before the producer has looked up the new coordinator. Kafka takes seconds to fence a
broker, which is enough time, but minikafka takes a fraction of a second. The grace period affects
only the list of brokers, and only in clusters that use transactions. Leaders and coordinators still
move immediately.

Fenced brokers are not listed indefinitely, because operations that clients send to all brokers,
such as ListGroups, would then fail while any broker is down.

See docs/design/quorum.md#departed-brokers.
"""

from __future__ import annotations

import asyncio
from functools import partial
from typing import TYPE_CHECKING

from minikafka.channel.errors import is_refusal
from minikafka.channel.tcp import connect_tcp
from minikafka.protocol.topic_names import TRANSACTION_STATE_TOPIC

if TYPE_CHECKING:
    from collections.abc import Callable

    from minikafka.runtime.tasks import Scope
    from minikafka.server.metadata.delta import MetadataDelta
    from minikafka.server.metadata.image import BrokerImage, MetadataImage
    from minikafka.server.settings.broker import BrokerSettings

_CONNECT_TIMEOUT_S = 1.0
_HEARTBEATS_OF_A_SHUTDOWN = 2


class DepartedBrokers:
    """The set of ids of fenced brokers that Metadata responses still list.

    `has_left` says whether a broker has closed its connections and has been unreachable since.
    """

    __slots__ = ("_grace_periods", "_scope", "_settings", "_unfenced", "has_left")

    def __init__(self, settings: BrokerSettings, image: MetadataImage, scope: Scope) -> None:
        self._settings = settings
        self._scope = scope
        self._unfenced = _unfenced(image)
        self._grace_periods: dict[int, asyncio.Task[None]] = {}
        self.has_left: Callable[[int], bool] = lambda broker_id: False

    def __contains__(self, broker_id: object) -> bool:
        return broker_id in self._grace_periods

    def publish(self, image: MetadataImage, delta: MetadataDelta) -> None:
        """Keep newly fenced brokers listed in Metadata responses for a grace period.

        This applies only to clusters that use transactions, and only to brokers that have shut down
        gracefully, have closed their connections, or whose port refuses connections.
        """
        if not delta.changed_brokers:
            return
        before, self._unfenced = self._unfenced, _unfenced(image)
        if TRANSACTION_STATE_TOPIC not in image.topics:
            return
        for broker_id in sorted((before - self._unfenced) & image.brokers.keys()):
            if broker_id in self._grace_periods:
                self._grace_periods[broker_id].cancel()
            self._grace_periods[broker_id] = self._scope.keep_running(
                partial(self._keep_listed, image.brokers[broker_id]),
                f"list departed broker {broker_id}",
            )

    async def _keep_listed(self, broker: BrokerImage) -> None:
        settings = self._settings
        if broker.in_controlled_shutdown:
            shutdown_ms = _HEARTBEATS_OF_A_SHUTDOWN * settings.broker_heartbeat_interval_ms
            await asyncio.sleep(shutdown_ms / 1000)
        elif self.has_left(broker.broker_id) or await self._refuses_connections(broker):
            await asyncio.sleep(settings.broker_session_timeout_ms / 1000)
        del self._grace_periods[broker.broker_id]

    async def _refuses_connections(self, broker: BrokerImage) -> bool:
        """Return whether a fenced broker's port refuses connections, which means that its process
        has exited.

        Only such a broker needs to stay in Metadata responses for longer. A stalled or silent
        broker was already listed there until its session expired.
        """
        endpoint = broker.endpoint(self._settings.inter_broker_listener_name)
        if endpoint is None:
            return False
        try:
            # A lookup that hangs must not keep the broker listed, so this deadline includes it.
            async with asyncio.timeout(_CONNECT_TIMEOUT_S):
                transport, _ = await connect_tcp(asyncio.Protocol, endpoint.host, endpoint.port)
        except OSError as error:  # This includes TimeoutError.
            return is_refusal(error)
        transport.abort()
        return False


def _unfenced(image: MetadataImage) -> set[int]:
    return {broker_id for broker_id, broker in image.brokers.items() if not broker.fenced}
