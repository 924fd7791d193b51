"""The SDK's connection to a broker, with metrics, quota throttling and an idle timeout.

The connection also detects overdue responses. TCP keepalive and the idle timeout guard against
gateways that silently drop idle connections.
"""

import asyncio
import contextlib
import socket
from collections.abc import Callable, Sequence
from typing import Final

from minikafka.channel.channel import Channel, Deliver
from minikafka.channel.errors import ChannelError
from minikafka.channel.sasl_channel import SaslChannel
from minikafka.protocol.apis import ApiKey
from minikafka.protocol.types import Buffer, Message
from minikafka_client.cluster.progress import Progress
from minikafka_client.observability.metrics import Metrics

_STALLED_AFTER_S: Final = 0.7
"""The number of seconds after which a response counts as overdue. This is longer than the time for
which a broker holds a Fetch request by default.
"""
_LOOKUPS: Final = frozenset({ApiKey.METADATA, ApiKey.FIND_COORDINATOR})
_LONG_POLLS: Final = frozenset(
    {ApiKey.FETCH, ApiKey.SHARE_FETCH, ApiKey.JOIN_GROUP, ApiKey.SYNC_GROUP}
)


class Traffic:
    """The request and byte metrics that all broker connections of one client share."""

    def __init__(self, metrics: Metrics) -> None:
        self.requests = metrics.counter("request-total")
        self.outgoing_bytes = metrics.counter("outgoing-byte-total")
        self.incoming_bytes = metrics.counter("incoming-byte-total")
        self.throttle_time_ms = metrics.counter("throttle-time-total")
        self.latency = metrics.latency("request-latency")
        self.throttle_ended_at = 0.0


_KEEPALIVE: Final = {"TCP_KEEPIDLE": 60, "TCP_KEEPALIVE": 60, "TCP_KEEPINTVL": 10, "TCP_KEEPCNT": 6}
"""The TCP keepalive settings: the idle seconds before the first probe (`TCP_KEEPALIVE` on macOS),
the seconds between probes, and the number of probes. Operating systems wait two hours by default,
but load balancers drop an idle connection after about four minutes.
"""
_TIMER_SLACK_S: Final = 0.002


def _enable_keepalive(transport: asyncio.BaseTransport) -> None:
    # A connection that was just reset may have no socket, or a socket that rejects options.
    if transport.is_closing() or not (sock := transport.get_extra_info("socket")):
        return
    with contextlib.suppress(OSError):
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
        for name, value in _KEEPALIVE.items():
            if hasattr(socket, name):
                sock.setsockopt(socket.IPPROTO_TCP, getattr(socket, name), value)


class IdleTimer:
    """A timer that detects when a connection is idle.

    The connection sets `used_at` to the event loop time whenever it is used, which is cheaper than
    restarting the timer.
    """

    def __init__(self) -> None:
        self._loop = asyncio.get_running_loop()
        self.used_at = self._loop.time()
        self._timer: asyncio.TimerHandle | None = None

    def watch(self, max_idle_s: float, on_idle: Callable[[], object]) -> None:
        """Call `on_idle` each time the connection has been unused for `max_idle_s` seconds.

        The calls continue until the timer is stopped.
        """
        now = self._loop.time()
        is_idle = now + _TIMER_SLACK_S >= self.used_at + max_idle_s and self._timer is not None
        due = (now if is_idle else self.used_at) + max(max_idle_s, _TIMER_SLACK_S)
        self._timer = self._loop.call_at(due, self.watch, max_idle_s, on_idle)
        if is_idle:
            on_idle()

    def stop(self) -> None:
        if self._timer is not None:
            self._timer.cancel()


class Throttle:
    """Tracks how long a broker throttles one connection because of a quota.

    `until` is the event loop time at which the throttling ends, or 0 if the connection is not
    throttled.
    """

    def __init__(self, traffic: Traffic) -> None:
        self.until = 0.0
        self._traffic = traffic
        self._loop = asyncio.get_running_loop()
        self._timer: asyncio.TimerHandle | None = None
        self._ended = asyncio.Event()

    def extend(self, throttle_time_ms: int) -> float:
        """Throttle the connection for at least `throttle_time_ms` from now.

        Return the number of seconds by which this call has extended the throttling.
        """
        now = self._loop.time()
        added_s = now + throttle_time_ms / 1000 - max(now, self.until)
        if added_s <= 0:
            return 0
        if self._timer is not None:
            self._timer.cancel()
        self.until = now + throttle_time_ms / 1000
        self._ended.clear()
        self._timer = self._loop.call_at(self.until, self.end)
        return added_s

    def end(self) -> None:
        """End the quota throttling of the connection, and wake the tasks that are waiting to
        send.
        """
        if self._timer is not None:
            self._timer.cancel()
        if self.until:
            self._traffic.throttle_ended_at = self._loop.time()
        self.until = 0.0
        self._ended.set()

    async def wait(self) -> None:
        while self.until:
            await self._ended.wait()


class ClientChannel(SaslChannel):
    """A client's connection to a broker. It calls `on_stall` repeatedly while a response is
    overdue.

    A request times out only if the connection transfers nothing for the length of its timeout.
    The time that it spends behind earlier requests does not count.

    After a response with a `throttle_time_ms`, the broker stops reading from the connection for
    that long (KIP-219). The throttle time extends the deadlines of requests, and callers must wait
    for `throttle` to end before they send more.
    """

    def __init__(self, address: tuple[str, int], client_id: str | None, traffic: Traffic) -> None:
        super().__init__(address, client_id)
        self.on_stall: Callable[[ClientChannel], None] | None = None
        self.throttle = Throttle(traffic)
        self.progress = Progress()
        self.handshake_s = 0.0
        """How long it took to open the connection, which is two or three round trips."""
        self._long_poll_ended_at = 0.0
        self._idle = IdleTimer()
        self._traffic = traffic
        self._stall_timer: asyncio.TimerHandle | None = None

    @property
    def awaits_only_lookups(self) -> bool:
        """Whether all requests in flight are Metadata or FindCoordinator requests.

        Any other broker could answer such requests too.
        """
        return all(request.api_key in _LOOKUPS for request in self._in_flight)

    def configure_idle_handling(self, max_idle_s: float, *, keepalive: bool) -> None:
        """Enable TCP keepalive if requested, and close the connection after `max_idle_s` idle
        seconds.

        A connection with requests in flight is not idle. Closing an idle connection does not invoke
        the `on_close` callback. If `max_idle_s` is not positive, the connection stays open.
        """

        def close_if_unused() -> None:
            transport = self._transport
            if not (self.in_flight or transport.is_closing() or transport.get_write_buffer_size()):
                self.on_close = None
                self.close("idle for connections_max_idle_ms")

        if keepalive:
            _enable_keepalive(self._transport)
        if max_idle_s > 0 and self.closed is None:
            self._idle.watch(max_idle_s, close_if_unused)

    def note_throttle(self, throttle_time_ms: int) -> None:
        """Apply the throttle time of a response and extend the deadlines of requests in flight."""
        if throttle_time_ms > 0:
            added_s = self.throttle.extend(throttle_time_ms)
            self._traffic.throttle_time_ms.value += round(added_s * 1000)
            for request in self._in_flight:
                request.deadline += added_s

    def call_encoded[R: Message](
        self,
        api_key: int,
        version: int,
        body: Sequence[Buffer],
        read: Callable[[Buffer, int], tuple[R, int]],
        timeout_s: float,
    ) -> asyncio.Future[R]:
        """Send a request like `Channel.call_encoded`, and apply the response's throttle time."""

        def read_throttle(frame: Buffer, position: int) -> tuple[R, int]:
            decoded = read(frame, position)
            self.note_throttle(getattr(decoded[0], "throttle_time_ms", 0))
            return decoded

        return super().call_encoded(api_key, version, body, read_throttle, timeout_s)

    def submit(
        self,
        api_key: int,
        version: int,
        body: Sequence[Buffer],
        timeout_s: float,
        deliver: Deliver | None,
    ) -> None:
        self._idle.used_at = now = self._loop.time()
        if self.throttle.until > now:
            timeout_s += self.throttle.until - now
        if self.on_session_end and self._hold(api_key, version, body, timeout_s, deliver):
            return
        Channel.submit(self, api_key, version, body, timeout_s, deliver)
        self._traffic.requests.value += 1
        self._traffic.outgoing_bytes.value += sum(map(len, body))
        if self._stall_timer is None and self.on_stall is not None:
            self._stall_timer = self._loop.call_later(_STALLED_AFTER_S, self._check_stall)

    def buffer_updated(self, nbytes: int) -> None:
        self._idle.used_at = self.progress.at = self._loop.time()
        Channel.buffer_updated(self, nbytes)

    def frame_received(self, frame: Buffer) -> None:
        self._traffic.incoming_bytes.value += len(frame)
        now = self.progress.at
        if self._in_flight and (oldest := self._in_flight[0]).api_key not in _LONG_POLLS:
            self._traffic.latency.record(now - max(oldest.sent_at, self._long_poll_ended_at))
        else:
            self._long_poll_ended_at = now
        Channel.frame_received(self, frame)
        # The next request may have a shorter timeout than the one for which the timer was set.
        if self._in_flight and self._timer is not None:
            due = self.progress.postponed(self._in_flight[0].deadline, self._in_flight[0].sent_at)
            if due < self._timer.when():
                self._set_timer(due)

    def _fail_if_overdue(self) -> None:
        if self._in_flight:
            now, oldest = self._loop.time(), self._in_flight[0]
            self.progress.sample(self._transport, now)
            due = self.progress.postponed(oldest.deadline, oldest.sent_at)
            if due > now + _TIMER_SLACK_S:
                self._set_timer(due)
                return
        super()._fail_if_overdue()

    def _check_stall(self) -> None:
        self._stall_timer = None
        if not self._in_flight or self.on_stall is None:
            return
        now = self._loop.time()
        self.progress.sample(self._transport, now)
        silent_since = max(self._in_flight[0].sent_at, self.throttle.until, self.progress.at)
        due_in_s = silent_since + _STALLED_AFTER_S + self.handshake_s - now
        if due_in_s < 0.002:  # Event loops can fire timers slightly early.
            self.on_stall(self)
            due_in_s = _STALLED_AFTER_S
        if self.closed is None:
            self._stall_timer = self._loop.call_later(due_in_s, self._check_stall)

    def _end(self, reason: ChannelError) -> None:
        if self._stall_timer is not None:
            self._stall_timer.cancel()
        self._idle.stop()
        self.throttle.end()
        super()._end(reason)
