"""TCP's exponential backoff after an outage of a simulated link.

A kernel doubles the time between its retransmissions of a lost packet, even after the process has
closed the socket. When a link returns, each connection therefore resumes at its own time, at most
as much later as it has already waited. New connections work at once, so a request on an abandoned
connection can arrive long after its successors.
"""

from collections.abc import Callable
from functools import partial

from minikafka.runtime.link import Link, LinkLoop


class TcpLink(Link):
    """A link that knows which connections have packets in transit.

    `flows` maps each of them to the time since which it has had packets in transit.
    """

    __slots__ = ("_cut_at", "flows")

    def __init__(self, loop: LinkLoop, name: str, jitter_s: float) -> None:
        super().__init__(loop, name, jitter_s)
        self.flows: dict[Flow, float] = {}
        self._cut_at = 0.0

    def cut(self) -> None:
        """Begin an outage, which lasts until the matching call of `heal`."""
        if not self.cuts:
            self._cut_at = self._loop.now
        self.cuts += 1

    def back_off(self, random: Callable[[], float]) -> float:
        """Choose when each waiting connection retransmits next, and return the latest time."""
        now = self._loop.now
        for flow, since in self.flows.items():
            waited_s = now - max(since, self._cut_at)
            flow.resumes_at = max(flow.resumes_at, now + random() * waited_s)
        return max((flow.resumes_at for flow in self.flows), default=now)


class Flow:
    """The packets of one connection in one direction. None of them arrives before `resumes_at`."""

    __slots__ = ("_in_transit_count", "_link", "_loop", "resumes_at")

    def __init__(self, loop: LinkLoop, link: TcpLink) -> None:
        self.resumes_at = 0.0
        self._loop = loop
        self._link = link
        self._in_transit_count = 0

    def send(self, size: int, arrive: Callable[[], None]) -> None:
        """Send a packet of `size` bytes, and call `arrive` when it is delivered."""
        self._in_transit_count += 1
        self._link.flows.setdefault(self, self._loop.now)
        self._transmit(size, arrive)

    def _transmit(self, size: int, arrive: Callable[[], None]) -> None:
        self._link.send(size, partial(self._arrived, size, arrive))

    def _arrived(self, size: int, arrive: Callable[[], None]) -> None:
        if self._loop.now < self.resumes_at:
            self._loop.at(self.resumes_at, self._transmit, size, arrive)
            return
        self._in_transit_count -= 1
        if not self._in_transit_count:
            del self._link.flows[self]
        arrive()
