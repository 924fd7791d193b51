"""The security of one node, put together from its settings."""

from __future__ import annotations

from typing import TYPE_CHECKING

from minikafka.security.channel_builder import ChannelBuilder
from minikafka.security.errors import SecurityConfigError
from minikafka.security.listener import ListenerSecurity
from minikafka.settings.derived import security_protocols

if TYPE_CHECKING:
    from minikafka.settings.broker import BrokerSettings
    from minikafka.settings.listeners import Listener


class NodeSecurity:
    """Owns the security of each listener, and of the connections that this node opens.

    `to_brokers` connects to the listener between brokers, `to_controllers` to the first of
    `controller.listener.names`; each uses the settings of that listener, as in Kafka.
    """

    def __init__(self, settings: BrokerSettings) -> None:
        """Raises SecurityConfigError."""
        self._settings = settings
        self._listeners: dict[tuple[str, str], ListenerSecurity] = {}
        for listener in settings.listeners:
            self.of_listener(listener)
        self.to_controllers = self._channel_builder(settings.controller_listener_names[0])
        self.to_brokers = self.to_controllers  # a mere controller sends brokers nothing
        if settings.is_broker:
            self.to_brokers = self._channel_builder(settings.inter_broker_listener_name)

    def of_listener(self, listener: Listener) -> ListenerSecurity:
        """Also of one that is added while the node runs. Raises SecurityConfigError."""
        key = listener.name, listener.security_protocol
        if key not in self._listeners:
            self._listeners[key] = self._listener_security(*key)
        return self._listeners[key]

    def _listener_security(self, name: str, protocol: str) -> ListenerSecurity:
        _require_built(name, protocol)
        return ListenerSecurity(protocol)

    def _channel_builder(self, name: str) -> ChannelBuilder:
        _require_built(name, security_protocols(self._settings)[name])
        return ChannelBuilder()


def _require_built(name: str, protocol: str) -> None:
    if protocol.endswith("SSL"):
        raise SecurityConfigError(f"the listener {name} wants {protocol}: this version has no TLS")
    if protocol.startswith("SASL"):
        raise SecurityConfigError(f"the listener {name} wants {protocol}: this version has no SASL")
