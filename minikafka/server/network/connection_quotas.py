"""How many connections there may be, and how fast they may come (Kafka: ConnectionQuotas).

| limit | what happens to one too many |
|---|---|
| `max.connections`, of the broker and of a listener (KIP-402) | it waits until another has gone |
| `max.connection.creation.rate`, of both (KIP-612) | it waits until the rate allows it |
| `max.connections.per.ip` with its overrides | it is closed at once |
| `connection_creation_rate`, a quota of addresses (KIP-612) | it is closed after that time |

The listener between brokers is protected where there are others: the broker's own two limits do
not hold it up, and while it takes the broker over `max.connections`, others have to go.
"""

from collections.abc import Mapping
from typing import Final, NamedTuple

from minikafka.server.network.connection_rate import ConnectionRate
from minikafka.server.network.limits import UNLIMITED, ListenerLimits, NetworkLimits

_RATES_KEPT: Final = 10_000
"""Of addresses; beyond, those are dropped that have been quiet."""


class Refusal(NamedTuple):
    """Why a connection is closed, and after which time."""

    reason: str
    delay_ms: int = 0


class ConnectionQuotas:
    """Counts the connections that were let in.

    `listeners` are those on which connections may come. `ip_rates` has the new connections per
    second that addresses may make; `default_ip_rate` is for those that have none of their own, None
    for no limit.
    """

    def __init__(self, limits: NetworkLimits) -> None:
        self._limits = limits
        self._limits_by_listener: dict[str, ListenerLimits] = {}
        self.total = 0
        self.by_ip: dict[str, int] = {}
        self.by_listener: dict[str, int] = {}
        self.listeners: set[str] = set()
        self.ip_rates: Mapping[str, int] = {}
        self.default_ip_rate: int | None = None
        self._broker_rate = self._new_rate()
        self._listener_rates: dict[str, ConnectionRate] = {}
        self._measured_ip_rates: dict[str, ConnectionRate] = {}

    def reconfigure(self, limits: NetworkLimits) -> None:
        """Other limits from now on."""
        self._limits = limits
        self._limits_by_listener = {}

    def forget_rates(self) -> None:
        """The connections so far count for no rate."""
        self._broker_rate = self._new_rate()
        self._listener_rates.clear()
        self._measured_ip_rates.clear()

    def _of_listener(self, name: str) -> ListenerLimits:
        found = self._limits_by_listener.get(name)
        if found is None:
            found = self._limits_by_listener[name] = self._limits.of_listener(name)
        return found

    def _new_rate(self) -> ConnectionRate:
        return ConnectionRate(self._limits.quota_sample_count, self._limits.quota_sample_ms)

    # --- listeners

    def is_protected(self, listener: str) -> bool:
        """Whether the broker's own limits leave this listener alone."""
        return listener == self._limits.inter_broker_listener and len(self.listeners) > 1

    # --- limits that connections wait for

    def record(self, listener: str, now_ms: int) -> int:
        """A connection has come; how many ms it must wait for the rates to allow it."""
        wait_ms = 0
        if not self.is_protected(listener):
            self._broker_rate.record(now_ms)
            limit = self._limits.max_connection_creation_rate
            if limit < UNLIMITED:
                wait_ms = self._broker_rate.throttle_time_ms(limit, now_ms)
        rate = self._listener_rates.get(listener)
        if rate is None:
            rate = self._listener_rates[listener] = self._new_rate()
        rate.record(now_ms)
        limit = self._of_listener(listener).max_connection_creation_rate
        if limit < UNLIMITED:
            wait_ms = max(wait_ms, rate.throttle_time_ms(limit, now_ms))
        return wait_ms

    def has_slot(self, listener: str) -> bool:
        """Whether one more connection may be on this listener now."""
        if self.by_listener.get(listener, 0) >= self._of_listener(listener).max_connections:
            return False
        return self.total < self._limits.max_connections or self.is_protected(listener)

    def excess(self) -> int:
        """How many connections of unprotected listeners must go."""
        return self.total - self._limits.max_connections

    # --- limits that close connections

    def admit(self, listener: str, ip: str, now_ms: int) -> Refusal | None:
        """Count a connection in, unless its address has or makes too many."""
        limit = self.ip_rates.get(ip, self.default_ip_rate)
        if limit is not None and (wait_ms := self._record_ip(ip, limit, now_ms)):
            return Refusal(f"connection_creation_rate is {limit} for {ip}", wait_ms)
        count = self.by_ip.get(ip, 0)
        allowed = self._limits.connections_allowed_from(ip)
        if count >= allowed:
            return Refusal(f"max.connections.per.ip is {allowed} for {ip}")
        self.by_ip[ip] = count + 1
        self.by_listener[listener] = self.by_listener.get(listener, 0) + 1
        self.total += 1
        return None

    def release(self, listener: str, ip: str) -> None:
        """A connection that was admitted has gone."""
        self.total -= 1
        self.by_listener[listener] -= 1
        self.by_ip[ip] -= 1
        if not self.by_ip[ip]:
            del self.by_ip[ip]

    def _record_ip(self, ip: str, limit: int, now_ms: int) -> int:
        rates = self._measured_ip_rates
        rate = rates.get(ip)
        if rate is None:
            if len(rates) >= _RATES_KEPT:
                self._forget_quiet(now_ms)
            rate = rates[ip] = self._new_rate()
        rate.record(now_ms)
        wait_ms = rate.throttle_time_ms(limit, now_ms)
        if wait_ms:
            rate.take_back()
        return wait_ms

    def _forget_quiet(self, now_ms: int) -> None:
        rates = self._measured_ip_rates
        for ip, rate in list(rates.items()):
            rate.throttle_time_ms(1, now_ms)
            if rate.is_forgotten:
                del rates[ip]
        while len(rates) >= _RATES_KEPT:
            del rates[next(iter(rates))]
