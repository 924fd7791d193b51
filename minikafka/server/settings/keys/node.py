"""Every key that a node reads, declared by concept and put together here."""

from collections.abc import Mapping

from minikafka.server.settings.keys.authorizer import AuthorizerSettings
from minikafka.server.settings.keys.groups import GroupSettings
from minikafka.server.settings.keys.listeners import ListenerSettings
from minikafka.server.settings.keys.log import LogSettings
from minikafka.server.settings.keys.quorum import QuorumSettings
from minikafka.server.settings.keys.replication import ReplicationSettings
from minikafka.server.settings.keys.sasl import SaslSettings
from minikafka.server.settings.keys.server import ServerSettings
from minikafka.server.settings.keys.share_coordinator import ShareCoordinatorSettings
from minikafka.server.settings.keys.share_groups import ShareGroupSettings
from minikafka.server.settings.keys.ssl import SslSettings
from minikafka.server.settings.keys.streams_groups import StreamsGroupSettings
from minikafka.server.settings.keys.transactions import TransactionSettings


class NodeSettings(
    ServerSettings,
    ListenerSettings,
    SslSettings,
    SaslSettings,
    QuorumSettings,
    LogSettings,
    ReplicationSettings,
    GroupSettings,
    ShareGroupSettings,
    StreamsGroupSettings,
    TransactionSettings,
    ShareCoordinatorSettings,
    AuthorizerSettings,
):
    """One attribute per key, dots as underscores."""

    #: what was given, key → text, with what `standalone` added; secrets included
    originals: dict[str, str]
    #: what `KAFKA_OPTS` would tell a Java machine by -D, such as the path of the JAAS file
    system_properties: Mapping[str, str]
