"""Combines the declarations of all keys that a node reads into one class."""

from collections.abc import Mapping

from minikafka.server.settings.keys.authorizer import AuthorizerSettings
from minikafka.server.settings.keys.groups import GroupSettings
from minikafka.server.settings.keys.listeners import ListenerSettings
from minikafka.server.settings.keys.log import LogSettings
from minikafka.server.settings.keys.provisioning import ProvisioningSettings
from minikafka.server.settings.keys.quorum import QuorumSettings
from minikafka.server.settings.keys.replication import ReplicationSettings
from minikafka.server.settings.keys.requests import RequestSettings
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
    RequestSettings,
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
    ProvisioningSettings,
):
    """All settings of a node. Each key is an attribute, with underscores in place of dots."""

    #: The configured strings by key, including secrets and the values that `standalone` added.
    originals: dict[str, str]
    #: False if the node is standalone and secured, and has made up its first controller listener.
    opens_controller_port: bool
    #: The Java system properties that `KAFKA_OPTS` sets with -D, such as the path of the JAAS file.
    system_properties: Mapping[str, str]
    #: For each key whose image variable names a file that does not exist, the variable and path.
    missing_files: Mapping[str, str]
