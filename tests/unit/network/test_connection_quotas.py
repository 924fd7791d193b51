"""Who gets in: limits on connections, in numbers and by time, without a network."""

import pytest

from minikafka.server.network.connection_quotas import ConnectionQuotas
from minikafka.server.network.connection_rate import ConnectionRate
from minikafka.server.network.limits import UNLIMITED, ListenerLimits, NetworkLimits

CLIENTS, BROKERS = "CLIENTS", "BROKERS"


def quotas(**limits: object) -> ConnectionQuotas:
    made = ConnectionQuotas(NetworkLimits(inter_broker_listener=BROKERS, **limits))  # type: ignore[arg-type]
    made.listeners = {CLIENTS, BROKERS}
    return made


def times_let_in(limit: int, count: int) -> list[int]:
    """When connections get in that come one behind the other, each at once after the last."""
    rate, now_ms, found = ConnectionRate(11, 1000), 5_000, []
    for _ in range(count):
        rate.record(now_ms)
        now_ms += rate.throttle_time_ms(limit, now_ms)
        found.append(now_ms - 5_000)
    return found


def test_rate_is_that_of_kafka() -> None:
    """As measured with Apache Kafka 4.3 and two a second: 20 at once, and again when the sample
    that has them is forgotten."""
    times = times_let_in(2, 36)
    assert times[:20] == [0] * 20
    assert times[20:32] == [500, *range(1000, 12_000, 1000)]
    assert times[32:] == [11_000] * 4


def test_both_rates_are_waited_for() -> None:
    made = quotas(
        max_connection_creation_rate=3,
        listeners={CLIENTS: ListenerLimits(UNLIMITED, 1)},
    )
    waits = [made.record(CLIENTS, 0) for _ in range(11)]
    assert waits == [0] * 10 + [1000]
    assert [made.record("OTHER", 0) for _ in range(20)][-2:] == [0, 334]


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


def test_rate_of_an_address() -> None:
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
        # Refused ones do not count.
        assert made.admit(CLIENTS, ip, 11_000) is None


@pytest.mark.parametrize("ip", ["10.0.0.1", "10.0.0.2"])
def test_number_for_an_address(ip: str) -> None:
    made = quotas(max_connections_per_ip=1, max_connections_per_ip_overrides={"10.0.0.2": 2})
    allowed = 1 if ip == "10.0.0.1" else 2
    for _ in range(allowed):
        assert made.admit(CLIENTS, ip, 0) is None
    refusal = made.admit(CLIENTS, ip, 0)
    assert refusal is not None
    assert refusal.delay_ms == 0
    made.release(CLIENTS, ip)
    assert made.admit(CLIENTS, ip, 0) is None
