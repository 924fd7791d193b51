"""Every key that a node reads, declared by concept and put together here."""

from collections.abc import Mapping

from minikafka.settings.authorizer import AuthorizerSettings
from minikafka.settings.groups import GroupSettings
from minikafka.settings.listeners import ListenerSettings
from minikafka.settings.log import LogSettings
from minikafka.settings.quorum import QuorumSettings
from minikafka.settings.replication import ReplicationSettings
from minikafka.settings.sasl import SaslSettings
from minikafka.settings.server import ServerSettings
from minikafka.settings.ssl import SslSettings
from minikafka.settings.transactions import TransactionSettings


class NodeSettings(
    ServerSettings,
    ListenerSettings,
    SslSettings,
    SaslSettings,
    QuorumSettings,
    LogSettings,
    ReplicationSettings,
    GroupSettings,
    TransactionSettings,
    AuthorizerSettings,
):
    """One attribute per key, dots as underscores."""

    #: what was given, key → text, with what `standalone` added; secrets included
    originals: dict[str, str]
    #: what `KAFKA_OPTS` would tell a Java machine by -D, such as the path of the JAAS file
    system_properties: Mapping[str, str]
