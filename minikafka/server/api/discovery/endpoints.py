"""Chooses the broker address to advertise to a client, based on the client's listener.

A listener that is advertised without a host (`PLAINTEXT://:9092`) has no single address that works
for all clients: one client may connect over loopback and another through a container bridge. In
that case the broker advertises itself with the local address of the client's connection.
Other brokers advertise the address that this broker registered with the controller.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from minikafka.server.dispatch.context import RequestContext
    from minikafka.server.metadata.image import BrokerImage

Address = tuple[str, int]
"""A host and a port."""

_MAPPED_IPV4 = "::ffff:"


def endpoint_for(context: RequestContext, broker: BrokerImage) -> Address | None:
    """Return the address of `broker` for the listener to which the client connected.

    Return None if the broker has no listener of that name. For this broker itself, return the
    connection's local address if the listener was added dynamically or has no advertised host.
    """
    if broker.broker_id == context.services.node_id and (own := _address_of_connection(context)):
        return own
    endpoint = broker.endpoint(context.listener)
    return None if endpoint is None else (endpoint.host, endpoint.port)


def _address_of_connection(context: RequestContext) -> Address | None:
    """Return the address to which the client connected, or None if the registered one applies."""
    settings, name = context.services.settings, context.listener
    bound = next((each for each in settings.listeners if each.name == name), None)
    forwarded_port = 0
    if bound is not None:
        advertised = settings.advertised(name)
        if advertised is None or advertised.host:
            return None
        if settings.advertised_listeners and bound.security_protocol.endswith("SSL"):
            return None  # The certificate was issued for the host name, which Kafka advertises.
        if advertised.port != bound.port:
            forwarded_port = advertised.port
    host, port = context.local_address
    return host.removeprefix(_MAPPED_IPV4), forwarded_port or port
