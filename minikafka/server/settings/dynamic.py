"""The effective settings of a node: its own, and over them the dynamic configs (KIP-226).

`settings_in_effect` makes them, at the start and after each change. DescribeConfigs, the checks of
a change and the parts that use a setting all read the same result.
"""

from collections.abc import Mapping
from typing import Final, NamedTuple

from minikafka.server.settings.broker import BrokerSettings, find_setting, unprefixed
from minikafka.server.settings.declare import SettingError

#: TLS keys that a running broker takes for one listener only, never for all of them
ONE_LISTENER: Final = frozenset(
    {
        "ssl.key.password",
        "ssl.keystore.certificate.chain",
        "ssl.keystore.key",
        "ssl.keystore.location",
        "ssl.keystore.password",
        "ssl.keystore.type",
        "ssl.truststore.certificates",
        "ssl.truststore.location",
        "ssl.truststore.password",
        "ssl.truststore.type",
    }
)


class InEffect(NamedTuple):
    """`settings` are the outcome of the node's own and of both maps, which hold what takes part.

    `ignored`: keys in the metadata that a running node does not take, or not with these values.
    """

    settings: BrokerSettings
    cluster_configs: Mapping[str, str]
    broker_configs: Mapping[str, str]
    ignored: tuple[str, ...]


def settings_in_effect(
    own: BrokerSettings, cluster_configs: Mapping[str, str], broker_configs: Mapping[str, str]
) -> InEffect:
    """What holds on a node that was started with `own`.

    Metadata may hold what this node would refuse: another node, with another file, took it.
    """
    if not cluster_configs and not broker_configs:
        return InEffect(own, cluster_configs, broker_configs, ())
    cluster = {
        key: value
        for key, value in cluster_configs.items()
        if is_dynamic(key) and not is_per_broker(key)
    }
    broker = {key: value for key, value in broker_configs.items() if is_dynamic(key)}
    while True:
        try:
            settings = own.with_dynamic(cluster, broker)
            break
        except SettingError as error:
            wrong = broker if error.key in broker else cluster
            if error.key in wrong:
                del wrong[error.key]
            else:  # the fault is in how several fit together
                (broker or cluster).popitem()
    ignored = (cluster_configs.keys() - cluster) | (broker_configs.keys() - broker)
    return InEffect(settings, cluster, broker, tuple(sorted(ignored)))


def is_dynamic(key: str) -> bool:
    """Whether a running broker takes this key; it takes what nobody knows, for a plugin may."""
    declared = find_setting(unprefixed(key))
    return declared is None or (declared.dynamic is not None and key not in ONE_LISTENER)


def is_per_broker(key: str) -> bool:
    """Whether a running broker takes this key for itself only, not for all brokers."""
    declared = find_setting(unprefixed(key))
    return declared is not None and declared.dynamic == "per-broker"
