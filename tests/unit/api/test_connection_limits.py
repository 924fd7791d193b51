"""Tests that connection limits and connection quotas reach the network layer."""

import pytest

from minikafka.server.network.limits import ListenerLimits
from minikafka.server.network.listeners import Listeners, network_limits
from minikafka.server.security.node import NodeSecurity
from minikafka.server.settings.broker import BrokerSettings

LISTENERS = "ONE://:0,TWO://:0"
PROTOCOLS = "ONE:PLAINTEXT,TWO:PLAINTEXT"


def test_listener_can_override_the_connection_limits() -> None:
    values = {
        "listeners": LISTENERS,
        "listener.security.protocol.map": PROTOCOLS,
        "inter.broker.listener.name": "TWO",
        "max.connections": "7",
    }
    running = {"listener.name.one.max.connections": "3", "max.connection.creation.rate": "9"}
    limits = network_limits(BrokerSettings.parse(values).with_dynamic({}, running))
    assert limits.of_listener("ONE") == ListenerLimits(3, 9)
    assert limits.of_listener("TWO") == ListenerLimits(7, 9)
    assert limits.max_connections == 7
    assert limits.inter_broker_listener == "TWO"


async def test_host_names_in_limits_are_resolved(caplog: pytest.LogCaptureFixture) -> None:
    no_name = "x" * 64
    own = {
        "listeners": "PLAINTEXT://127.0.0.1:0",
        "max.connections.per.ip.overrides": f"localhost:3,{no_name}:4",
    }
    settings = BrokerSettings.parse(own)
    listeners = Listeners(settings, NodeSecurity(settings))
    listeners.limit_addresses({(("ip", "localhost"),): {"connection_creation_rate": 5.0}})
    await listeners.resolve_hosts()
    assert listeners.connections_allowed_from("127.0.0.1") == 3
    assert listeners.connection_quotas.ip_rates["127.0.0.1"] == 5
    assert f"ignoring the connection limit for host {no_name}," in caplog.text
    listeners.close()


async def test_ip_quotas_set_connection_rates() -> None:
    settings = BrokerSettings.parse({})
    listeners = Listeners(settings, NodeSecurity(settings))
    rate = {"connection_creation_rate": 5.0}
    listeners.limit_addresses(
        {
            (("ip", "10.0.0.1"),): rate,
            (("ip", None),): {"connection_creation_rate": 7.0},
            (("client-id", "a"), ("user", "b")): {"producer_byte_rate": 1.0},
        }
    )
    assert listeners.connection_quotas.ip_rates == {"10.0.0.1": 5}
    assert listeners.connection_quotas.default_ip_rate == 7
    listeners.limit_addresses({})
    assert listeners.connection_quotas.default_ip_rate is None
    listeners.close()
