"""Validates and normalizes the arguments of `Cluster`, so that equivalent arguments
compare equal.
"""

from collections.abc import Iterable, Mapping
from typing import Any, Final, NamedTuple

from minikafka.server.settings.keys.listeners import parse_host_and_port
from minikafka.testing.names import api_named
from minikafka.testing.security.options import PLAINTEXT, ClientListener, SecurityOptions

Topics = Iterable[str] | Mapping[str, int | Mapping[str, Any]]
"""Topic names, or a dict from name to a partition count or to keyword arguments of `create_topic`.
"""

_BROKERS_MAX: Final = 32
_NODE_ID_MAX: Final = 2**31 - 1
_NODE_ID_KEYS: Final = ("node.id", "broker.id")
_TOPIC_KEYWORDS: Final = ("partitions", "replication_factor", "config")


class ClusterOptions(NamedTuple):
    """The normalized arguments of a `Cluster`.

    `configs` maps each node id to that node's settings, in ascending order of id.
    """

    configs: Mapping[int, Mapping[str, str]]
    features: Mapping[str, int]
    api_versions: Mapping[int, int | None]
    topics: Mapping[str, Mapping[str, Any]]
    advertised_host: str
    port: int
    fsync: bool
    security: SecurityOptions | None
    registry: bool = False
    registry_port: int = 0

    @property
    def listeners(self) -> tuple[ClientListener, ...]:
        """The listeners for clients, starting with the main one."""
        main, *others = (PLAINTEXT,) if self.security is None else self.security.listeners
        return main._replace(port=self.port), *others

    @property
    def has_fixed_port(self) -> bool:
        """Whether any client listener has a fixed port."""
        return any(each.port for each in self.listeners)

    def listener(self, name: str | None) -> ClientListener:
        """Return the client listener called `name`, or the main listener if `name` is None. Raises
        ValueError if there is no such listener.
        """
        by_name = {each.name: each for each in self.listeners}
        if name is not None and name.upper() not in by_name:
            raise ValueError(f"there is no listener {name!r}; the listeners are {list(by_name)}")
        return self.listeners[0] if name is None else by_name[name.upper()]


def node_configs(
    brokers: int,
    first_node_id: int | None,
    config: Mapping[str, object] | None,
    broker_config: Mapping[int, Mapping[str, object]] | None,
) -> dict[int, dict[str, str]]:
    """Merge `config` and `broker_config` into the settings of each node, by node id.

    A `node.id` in `config` sets the id of the first node. Raises ValueError for invalid arguments.
    """
    if type(brokers) is not int or not 1 <= brokers <= _BROKERS_MAX:
        raise ValueError(f"brokers must be from 1 to {_BROKERS_MAX}, not {brokers!r}")
    shared, own = as_properties(config), broker_config or {}
    first = _first_id(first_node_id, [shared.pop(key) for key in _NODE_ID_KEYS if key in shared])
    nodes = list(range(first, first + brokers))
    for node, settings in own.items():
        if node not in nodes:
            raise ValueError(f"broker_config has settings for node {node!r}; the nodes are {nodes}")
        if not isinstance(settings, Mapping):
            raise ValueError(f"broker_config must have a dict for each node, not {settings!r}")
    if brokers > 1 and "advertised.listeners" in shared:
        raise ValueError(
            "brokers cannot share advertised.listeners: use advertised_host or broker_config"
        )
    return {node: shared | as_properties(own.get(node)) for node in nodes}


def _first_id(argument: int | None, settings: list[str]) -> int:
    named = set(settings) if argument is None else {str(argument), *settings}
    if len(named) > 1:
        raise ValueError(f"the first node has the conflicting ids {' and '.join(sorted(named))}")
    text, highest = next(iter(named), "1"), _NODE_ID_MAX - _BROKERS_MAX
    if not text.isdecimal() or int(text) > highest:
        raise ValueError(f"the first node id must be from 0 to {highest}, not {text}")
    return int(text)


def topic_arguments(topics: Topics | None) -> dict[str, dict[str, Any]]:
    """Convert the `topics` argument to a dict from topic name to keyword arguments of
    `create_topic`.

    Raises ValueError for an invalid entry.
    """
    if not isinstance(topics, Mapping):
        return {name: {} for name in ([topics] if isinstance(topics, str) else topics or ())}
    found = {}
    for name, given in topics.items():
        keywords: Any = {"partitions": given} if isinstance(given, int) else given
        if not isinstance(keywords, Mapping) or keywords.keys() - _TOPIC_KEYWORDS:
            raise ValueError(
                f"topic {name} needs a number of partitions or a dict with the keys "
                f"{', '.join(_TOPIC_KEYWORDS)}, not {given!r}"
            )
        found[name] = {k: as_properties(v) if k == "config" else v for k, v in keywords.items()}
    return found


def versions_by_key(api_versions: Mapping[str, int | None] | None) -> dict[int, int | None]:
    """Replace the API names in `api_versions` with numeric keys. Raises ValueError for an unknown
    API.
    """
    return {api_named(api).value: last for api, last in (api_versions or {}).items()}


def require_host(host: str) -> str:
    """Return `host` if it is a host name or an IPv4 address, or else raise ValueError."""
    if not host or ":" in host or parse_host_and_port(f"{host}:0") is None:
        raise ValueError(f"advertised_host must be a host without a port or scheme, not {host!r}")
    return host


def as_properties(config: Mapping[str, object] | None) -> dict[str, str]:
    """Convert the Python values of a config to the strings that a Kafka properties file would
    contain.
    """
    return {key: _as_text(value) for key, value in dict(config or {}).items()}


def _as_text(value: object) -> str:
    if isinstance(value, list | tuple):
        return ",".join(map(_as_text, value))
    return str(value).lower() if isinstance(value, bool) else str(value)
