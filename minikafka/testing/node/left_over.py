"""Handles clients that were still connected when the cluster was reset.

A producer that loses its connection requests metadata for all topics that it knew, which makes the
broker recreate them. To avoid that, a single-broker cluster keeps the connections of producers open
between tests. The producer sees the same as if its topics had been deleted, and a topic is
recreated only when the producer writes to it.

A consumer, a periodic metadata refresh or a client of a multi-broker cluster can still recreate a
topic. In that case an event names the client.
"""

from collections.abc import Collection, Iterable
from typing import Final

from minikafka.protocol.apis import ApiKey
from minikafka.protocol.topic_names import illegal_name_reason
from minikafka.server.dispatch.context import RequestContext
from minikafka.server.security.authorizer.permissions import Permission
from minikafka.testing.ipc.shared_files import EventLog
from minikafka.testing.node.call import Call
from minikafka.testing.node.network import Network

_PRODUCER_APIS: Final = frozenset(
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
    """Remembers the ids of the clients that were still connected when the test cluster was reset.

    This class also records for each client connection whether the client uses it only to produce.
    """

    def __init__(self, network: Network, events: EventLog) -> None:
        self._network = network
        self._events = events
        self._ids: Collection[str] = ()

    def set_ids(self, ids: Collection[str]) -> None:
        self._ids = ids

    def notice(self, call: Call, context: RequestContext) -> list[str]:
        """Record whether a client's connection is still used only for producing, and return the
        topics that must be created before the broker processes the client's request.

        A producer that outlives a reset of the test cluster assumes that its topics still exist. If
        such a producer writes to a missing topic or adds it to a transaction, that topic is
        returned, provided that automatic topic creation is enabled and permitted.
        """
        relay = self._network.relay_at(context.exchange.connection.peer)
        if relay is None:
            return []
        relay.identify(call.client_id)
        relay.is_dormant = False
        relay.only_produces &= call.key in _PRODUCER_APIS
        relay.has_written |= call.key == ApiKey.PRODUCE
        if call.key == ApiKey.PRODUCE and relay.was_spared:
            return _creatable((topic for (topic, _), _ in call.partition_entries()), context)
        is_left_over = relay.was_spared or call.client_id in self._ids
        if call.key == ApiKey.ADD_PARTITIONS_TO_TXN and is_left_over:
            # librdkafka would retry this request forever without requesting the topic's metadata.
            return _creatable((each.name for each in call.request.v3_and_below_topics), context)
        if call.key == ApiKey.METADATA and call.request.allow_auto_topic_creation and is_left_over:
            for topic in _creatable((topic for (topic, _), _ in call.partition_entries()), context):
                self._events.add(
                    "state",
                    f"{call.client_id} recreated the topic {topic} by requesting its metadata; "
                    "a client with this id was left open before a reset",
                )
        return []


def _creatable(topics: Iterable[str], context: RequestContext) -> list[str]:
    services = context.services
    if not services.settings.auto_create_topics_enable:
        return []
    missing = {topic for topic in topics if topic not in services.image.topics}
    if not context.caller.may(Permission.CREATE_IN_CLUSTER):
        missing = {topic for topic in missing if context.caller.may(Permission.CREATE_TOPIC, topic)}
    return sorted(topic for topic in missing if illegal_name_reason(topic) is None)
