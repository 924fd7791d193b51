"""Keeps `ssl.client.auth` fixed on the listeners that nodes use among themselves.

The setting decides which principal a node has there. A change can therefore deny the nodes'
requests, including the one that would undo it.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from minikafka.server.security.errors import SecurityConfigError
from minikafka.server.security.tls.config import outgoing_listeners, ssl_config

if TYPE_CHECKING:
    from minikafka.server.settings.broker import BrokerSettings


def require_same_client_auth(
    own: BrokerSettings, before: BrokerSettings, after: BrokerSettings
) -> None:
    """Raise `SecurityConfigError` if a dynamic change from `before` to `after` alters the setting
    on such a listener, unless it restores the value of the static settings `own`.
    """
    for_nodes = {*outgoing_listeners(own), *own.controller_listener_names}
    for name, _, _, protocol in after.listeners:
        if name in for_nodes and protocol.endswith("SSL"):
            static, present, wanted = (
                ssl_config(each, name, protocol).client_auth for each in (own, before, after)
            )
            if wanted not in (static, present):
                raise SecurityConfigError(
                    f"ssl.client.auth cannot be changed dynamically on the listener {name}, "
                    "because the nodes use it. Change it in the properties file and restart the "
                    "node, or change another listener with the prefix listener.name.NAME."
                )
