"""Tests the connection count and rate limits, without using the network."""

import pytest

from minikafka.server.network.connection_quotas import ConnectionQuotas
from minikafka.server.network.limits import UNLIMITED, ListenerLimits, NetworkLimits

CLIENTS, BROKERS = "CLIENTS", "BROKERS"


def quotas(**limits: object) -> ConnectionQuotas:
    made = ConnectionQuotas(NetworkLimits(inter_broker_listener=BROKERS, **limits))  # type: ignore[arg-type]
    made.listeners = {CLIENTS, BROKERS}
    return made


def admission_times(limit: int, count: int) -> list[int]:
    """Return the admission times of connections that arrive one directly after the other."""
    made, now_ms, found = quotas(max_connection_creation_rate=limit), 5_000, []
    for _ in range(count):
        now_ms += made.record(CLIENTS, now_ms)
        found.append(now_ms - 5_000)
    return found


def test_connection_rate_matches_kafka() -> None:
    """With a limit of two per second, Apache Kafka admits a burst of 20 connections.

    It admits another burst when the sample that holds the first burst expires.
    """
    times = admission_times(2, 36)
    assert times[:20] == [0] * 20
    assert times[20:32] == [500, *range(1000, 12_000, 1000)]
    assert times[32:] == [12_000] * 4


def test_broker_and_listener_rates_both_apply() -> None:
    made = quotas(
        max_connection_creation_rate=3,
        listeners={CLIENTS: ListenerLimits(UNLIMITED, 1)},
    )
    waits = [made.record(CLIENTS, 0) for _ in range(11)]
    assert waits == [0] * 10 + [1000]
    assert [made.record("OTHER", 0) for _ in range(20)][-2:] == [0, 333]


def test_listener_between_brokers_is_protected() -> None:
    made = quotas(max_connections=2, listeners={BROKERS: ListenerLimits(3, UNLIMITED)})
    for _ in range(2):
        assert made.has_slot(CLIENTS)
        assert made.admit(CLIENTS, "::1", 0) is None
    assert not made.has_slot(CLIENTS)
    for excess in (1, 2, 3):
        assert made.has_slot(BROKERS)
        assert made.admit(BROKERS, "::1", 0) is None
        assert made.excess() == excess
    assert not made.has_slot(BROKERS), "its own limit holds"
    made.release(CLIENTS, "::1")
    assert not made.has_slot(CLIENTS)


def test_the_only_listener_is_not_protected() -> None:
    made = ConnectionQuotas(NetworkLimits(inter_broker_listener=BROKERS, max_connections=1))
    made.listeners = {BROKERS}
    assert made.admit(BROKERS, "::1", 0) is None
    assert not made.has_slot(BROKERS)


def test_connection_rate_per_ip() -> None:
    made = quotas()
    made.ip_rates, made.default_ip_rate = {"10.0.0.1": 2}, 1
    for ip, limit in (("10.0.0.1", 2), ("10.0.0.2", 1)):
        for _ in range(10 * limit):
            assert made.admit(CLIENTS, ip, 0) is None
        refusal = made.admit(CLIENTS, ip, 0)
        assert refusal is not None
        assert refusal.delay_ms == 1000 / limit
        assert made.by_ip[ip] == 10 * limit
        assert made.admit(CLIENTS, ip, 10_000) is not None
        # Rejected connections do not count towards the rate.
        assert made.admit(CLIENTS, ip, 11_000) is None


@pytest.mark.parametrize("ip", ["10.0.0.1", "10.0.0.2"])
def test_max_connections_per_ip(ip: str) -> None:
    made = quotas(max_connections_per_ip=1, max_connections_per_ip_overrides={"10.0.0.2": 2})
    allowed = 1 if ip == "10.0.0.1" else 2
    for _ in range(allowed):
        assert made.admit(CLIENTS, ip, 0) is None
    refusal = made.admit(CLIENTS, ip, 0)
    assert refusal is not None
    assert refusal.delay_ms == 0
    made.release(CLIENTS, ip)
    assert made.admit(CLIENTS, ip, 0) is None
