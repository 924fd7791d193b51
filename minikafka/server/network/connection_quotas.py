"""Limits the number and the rate of connections, like Kafka's ConnectionQuotas.

| limit | what happens to a connection over the limit |
|---|---|
| `max.connections`, per broker and listener (KIP-402) | It waits until another one closes. |
| `max.connection.creation.rate`, likewise (KIP-612) | It waits until the rate allows it. |
| `max.connections.per.ip` and its overrides | It is closed immediately. |
| `connection_creation_rate` quota per IP (KIP-612) | It is closed after the throttle time. |

If there are several listeners, the inter-broker listener is protected. The two broker-wide limits
do not apply to it. If its connections push the broker over `max.connections`, connections on the
other listeners are closed.
"""

from collections.abc import Mapping
from typing import Final, NamedTuple

from minikafka.server.network.limits import UNLIMITED, ListenerLimits, NetworkLimits
from minikafka.server.quotas.rates import Rate, Window

_RATES_KEPT: Final = 10_000
"""The maximum number of IP addresses whose connection rates are tracked.

When the limit is reached, inactive addresses are dropped first.
"""


class Refusal(NamedTuple):
    """The reason for rejecting a connection, and the delay before it is closed."""

    reason: str
    delay_ms: int = 0


class ConnectionQuotas:
    """Counts the admitted connections and enforces the connection limits.

    `listeners` holds the names of the active listeners. `ip_rates` maps IP addresses to their
    allowed connections per second. `default_ip_rate` applies to all other addresses, and None means
    no limit.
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
        self._listener_rates: dict[str, Rate] = {}
        self._measured_ip_rates: dict[str, Rate] = {}

    def reconfigure(self, limits: NetworkLimits) -> None:
        self._limits = limits
        self._limits_by_listener = {}

    def forget_rates(self) -> None:
        self._broker_rate = self._new_rate()
        self._listener_rates.clear()
        self._measured_ip_rates.clear()

    def _of_listener(self, name: str) -> ListenerLimits:
        found = self._limits_by_listener.get(name)
        if found is None:
            found = self._limits_by_listener[name] = self._limits.of_listener(name)
        return found

    def _new_rate(self) -> Rate:
        return Rate(Window(self._limits.quota_sample_count, self._limits.quota_sample_ms))

    def _wait_ms(self, rate: Rate, limit: int, now_ms: int) -> int:
        """Return the time until `rate` is within `limit`, but at most one sample, as in Kafka."""
        sample_ms = self._limits.quota_sample_ms
        return min(rate.throttle_time_ms(limit, now_ms), sample_ms) if limit else sample_ms

    # --- listeners

    def is_protected(self, listener: str) -> bool:
        """Return whether a listener is exempt from the broker-wide connection limits.

        Only the inter-broker listener is exempt, and only if the broker has more than one listener.
        """
        return listener == self._limits.inter_broker_listener and len(self.listeners) > 1

    # --- limits that delay connections

    def record(self, listener: str, now_ms: int) -> int:
        """Record a new connection and return how many ms it must wait to meet the rate limits."""
        wait_ms = 0
        if not self.is_protected(listener):
            self._broker_rate.record(1, now_ms)
            limit = self._limits.max_connection_creation_rate
            if limit < UNLIMITED:
                wait_ms = self._wait_ms(self._broker_rate, limit, now_ms)
        rate = self._listener_rates.get(listener)
        if rate is None:
            rate = self._listener_rates[listener] = self._new_rate()
        rate.record(1, now_ms)
        limit = self._of_listener(listener).max_connection_creation_rate
        if limit < UNLIMITED:
            wait_ms = max(wait_ms, self._wait_ms(rate, limit, now_ms))
        return wait_ms

    def has_slot(self, listener: str) -> bool:
        """Return whether `max.connections` allows another connection on this listener."""
        if self.by_listener.get(listener, 0) >= self._of_listener(listener).max_connections:
            return False
        return self.total < self._limits.max_connections or self.is_protected(listener)

    def excess(self) -> int:
        """Return by how many connections the broker exceeds `max.connections`.

        The result is negative if the broker is below the limit.
        """
        return self.total - self._limits.max_connections

    # --- limits that close connections

    def admit(self, listener: str, ip: str, now_ms: int) -> Refusal | None:
        """Check a new connection against the per-IP limits on connection rate and count.

        If it is within the limits, count it as open and return None. Otherwise, return the reason
        for rejecting it.
        """
        limit = self.ip_rates.get(ip, self.default_ip_rate)
        if limit is not None and (wait_ms := self._record_ip(ip, limit, now_ms)):
            return Refusal(f"{ip} exceeds its connection_creation_rate of {limit}", wait_ms)
        count = self.by_ip.get(ip, 0)
        allowed = self._limits.connections_allowed_from(ip)
        if count >= allowed:
            return Refusal(f"{ip} has reached max.connections.per.ip ({allowed})")
        self.by_ip[ip] = count + 1
        self.by_listener[listener] = self.by_listener.get(listener, 0) + 1
        self.total += 1
        return None

    def release(self, listener: str, ip: str) -> None:
        """Stop counting an admitted connection that has closed."""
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
        rate.record(1, now_ms)
        wait_ms = self._wait_ms(rate, limit, now_ms)
        if wait_ms:
            rate.record(-1, now_ms)  # A rejected connection does not count.
        return wait_ms

    def _forget_quiet(self, now_ms: int) -> None:
        rates = self._measured_ip_rates
        for ip, rate in list(rates.items()):
            if rate.is_idle(now_ms):
                del rates[ip]
        while len(rates) >= _RATES_KEPT:
            del rates[next(iter(rates))]
