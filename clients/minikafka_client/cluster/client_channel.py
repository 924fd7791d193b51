"""A channel with what only clients need: metrics, notice of a silent broker."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Sequence
from typing import Final

from minikafka.channel.channel import Channel, Deliver
from minikafka.channel.errors import ChannelError
from minikafka.channel.sasl_channel import SaslChannel
from minikafka.protocol.apis import ApiKey
from minikafka.protocol.types import Buffer
from minikafka_client.observability.metrics import Metrics

_STALLED_AFTER_S: Final = 0.7
"""Longer than a fetch waits by default."""
_LOOKUPS: Final = frozenset({ApiKey.METADATA, ApiKey.FIND_COORDINATOR})
_LONG_POLLS: Final = frozenset({ApiKey.FETCH, ApiKey.JOIN_GROUP, ApiKey.SYNC_GROUP})


class Traffic:
    """The metrics that all channels of a client share."""

    def __init__(self, metrics: Metrics) -> None:
        self.requests = metrics.counter("request-total")
        self.outgoing_bytes = metrics.counter("outgoing-byte-total")
        self.incoming_bytes = metrics.counter("incoming-byte-total")
        self.latency = metrics.latency("request-latency")


class ClientChannel(SaslChannel):
    """Calls `on_stall` while a response is overdue."""

    def __init__(self, address: tuple[str, int], client_id: str | None, traffic: Traffic) -> None:
        super().__init__(address, client_id)
        self.on_stall: Callable[[ClientChannel], None] | None = None
        self._traffic = traffic
        self._stall_timer: asyncio.TimerHandle | None = None

    @property
    def awaits_only_lookups(self) -> bool:
        """Whether any other broker could answer all that is in flight."""
        return all(request.api_key in _LOOKUPS for request in self._in_flight)

    def submit(
        self,
        api_key: int,
        version: int,
        body: Sequence[Buffer],
        timeout_s: float,
        deliver: Deliver | None,
    ) -> None:
        """As `Channel.submit`."""
        if self.on_session_end and self._hold(api_key, version, body, timeout_s, deliver):
            return
        Channel.submit(self, api_key, version, body, timeout_s, deliver)
        self._traffic.requests.value += 1
        self._traffic.outgoing_bytes.value += sum(map(len, body))
        if self._stall_timer is None and self.on_stall is not None:
            self._stall_timer = self._loop.call_later(_STALLED_AFTER_S, self._check_stall)

    def frame_received(self, frame: Buffer) -> None:
        """As `Channel.frame_received`."""
        self._traffic.incoming_bytes.value += len(frame)
        if self._in_flight and (oldest := self._in_flight[0]).api_key not in _LONG_POLLS:
            self._traffic.latency.record(self._loop.time() - oldest.sent_at)
        Channel.frame_received(self, frame)

    def _check_stall(self) -> None:
        self._stall_timer = None
        if not self._in_flight or self.on_stall is None:
            return
        due_in_s = self._in_flight[0].sent_at + _STALLED_AFTER_S - self._loop.time()
        if due_in_s < 0.002:  # loops fire timers a little early
            self.on_stall(self)
            due_in_s = _STALLED_AFTER_S
        if self.closed is None:
            self._stall_timer = self._loop.call_later(due_in_s, self._check_stall)

    def _end(self, reason: ChannelError) -> None:
        if self._stall_timer is not None:
            self._stall_timer.cancel()
        super()._end(reason)
