"""Clients that were still connected at a reset, and the topics that they used.

A producer that loses its connection asks for all topics that it knew, and the broker creates them
again. So between tests a single broker leaves the connections of producers alone, as when somebody
deletes a topic, and a topic comes back when it is written to. If one comes back without that, as
with a consumer, a periodic refresh or several brokers, an event names the client.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable
from typing import Final

from minikafka.protocol.apis import ApiKey
from minikafka.server.dispatch.context import RequestContext
from minikafka.server.metadata.topic_names import illegal_name_reason
from minikafka.server.security.authorizer.rights import Right
from minikafka.testing.ipc.shared_files import EventLog
from minikafka.testing.node.call import Call
from minikafka.testing.node.network import Network

_OF_PRODUCERS: Final = frozenset(
    {
        ApiKey.API_VERSIONS,
        ApiKey.SASL_HANDSHAKE,
        ApiKey.SASL_AUTHENTICATE,
        ApiKey.GET_TELEMETRY_SUBSCRIPTIONS,
        ApiKey.PUSH_TELEMETRY,
        ApiKey.METADATA,
        ApiKey.PRODUCE,
        ApiKey.FIND_COORDINATOR,
        ApiKey.INIT_PRODUCER_ID,
        ApiKey.ADD_PARTITIONS_TO_TXN,
        ApiKey.ADD_OFFSETS_TO_TXN,
        ApiKey.TXN_OFFSET_COMMIT,
        ApiKey.END_TXN,
    }
)


class LeftOverClients:
    """Knows the ids of those clients, and tells the relays what their connections are used for."""

    def __init__(self, network: Network, events: EventLog) -> None:
        self._network = network
        self._events = events
        self._ids: Collection[str] = ()

    def set_ids(self, ids: Collection[str]) -> None:
        """These clients were connected at one of the last resets."""
        self._ids = ids

    def notice(self, call: Call, context: RequestContext) -> list[str]:
        """Take note of a request. Returns the topics to create before it is served: those that a
        producer whose connection was spared writes to, since it believes that they are there.
        """
        relay = self._network.relay_at(context.exchange.connection.peer)
        if relay is None:
            return []
        relay.identify(call.client_id)
        relay.is_dormant = False
        relay.only_produces &= call.key in _OF_PRODUCERS
        if call.key == ApiKey.PRODUCE and relay.was_spared:
            return _creatable((topic for (topic, _), _ in call.places()), context)
        is_left_over = relay.was_spared or call.client_id in self._ids
        if call.key == ApiKey.ADD_PARTITIONS_TO_TXN and is_left_over:
            # librdkafka would repeat this request for ever, and never ask for the topic.
            return _creatable((each.name for each in call.request.v3_and_below_topics), context)
        if call.key == ApiKey.METADATA and call.request.allow_auto_topic_creation and is_left_over:
            for topic in _creatable((topic for (topic, _), _ in call.places()), context):
                self._events.add(
                    "state",
                    f"{call.client_id} has {topic} created by asking for it; "
                    "a client of this id was left open before a reset",
                )
        return []


def _creatable(topics: Iterable[str], context: RequestContext) -> list[str]:
    services = context.services
    if not services.settings.auto_create_topics_enable:
        return []
    missing = {topic for topic in topics if topic not in services.image.topics}
    if not context.caller.may(Right.CREATE_IN_CLUSTER):
        missing = {topic for topic in missing if context.caller.may(Right.CREATE_TOPIC, topic)}
    return sorted(topic for topic in missing if illegal_name_reason(topic) is None)
