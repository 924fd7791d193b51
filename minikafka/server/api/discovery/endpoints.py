"""Chooses the broker address to advertise to a client, based on the client's listener.

A listener that has no host (`PLAINTEXT://:9092`) and no advertised address has no single address
that works for all clients: one client may connect over loopback and another through a container
bridge. In that case the broker advertises itself with the local address of the client's connection.
Other brokers advertise the address that this broker registered with the controller.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from minikafka.server.dispatch.context import RequestContext
    from minikafka.server.metadata.image import BrokerImage

Address = tuple[str, int]
"""A host and a port."""

_ALL_INTERFACES = ("", "0.0.0.0", "::")
_MAPPED_IPV4 = "::ffff:"


def endpoint_for(context: RequestContext, broker: BrokerImage) -> Address | None:
    """Return the address of `broker` for the listener to which the client connected.

    Return None if the broker has no listener of that name. For this broker itself, return the
    connection's local address if the listener was added dynamically, or if it listens on all
    interfaces and `advertised.listeners` is not set.
    """
    if broker.broker_id == context.services.node_id and _names_no_host(context):
        return _without_ipv4_mapping(context.local_address)
    endpoint = broker.endpoint(context.listener)
    return None if endpoint is None else (endpoint.host, endpoint.port)


def _names_no_host(context: RequestContext) -> bool:
    settings = context.services.settings
    hosts = {listener.name: listener.host for listener in settings.listeners}
    if context.listener not in hosts:
        return True  # A dynamically added listener advertises the connection's address.
    return not settings.advertised_listeners and hosts[context.listener] in _ALL_INTERFACES


def _without_ipv4_mapping(address: Address) -> Address:
    """Convert an IPv4-mapped IPv6 address to a plain IPv4 address.

    A dual-stack socket reports mapped addresses, to which IPv4-only clients cannot connect.
    """
    host, port = address
    return host.removeprefix(_MAPPED_IPV4), port
