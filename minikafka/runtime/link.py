"""A simulated one-way network link with latency, jitter, limited bandwidth and outages.

A packet is delayed by the latency, a random jitter, and its size divided by the bandwidth. While
the link is cut, packets are held back rather than lost, which models TCP retransmission. Cuts are
counted, so the link recovers only when all overlapping faults have ended.
"""

import math
from collections.abc import Callable
from random import Random
from typing import Protocol


class LinkLoop(Protocol):
    """The event loop services that a simulated network link needs: time in seconds, timers and
    randomness.
    """

    @property
    def now(self) -> float: ...
    def at(self, moment: float, callback: Callable[..., object], *args: object) -> None: ...
    def stream(self, purpose: str) -> Random: ...


class Link:
    """A simulated one-way network link between two machines.

    `cuts` is the number of faults that currently interrupt the link. While it is above 0, the link
    holds back all packets.
    """

    __slots__ = (
        "_free_at",
        "_held",
        "_loop",
        "bandwidth",
        "cuts",
        "jitter_s",
        "latency_s",
        "name",
        "random",
    )

    def __init__(self, loop: LinkLoop, name: str, jitter_s: float = 0.0) -> None:
        self.name = name
        self.random = loop.stream(f"link {name}").random
        self.latency_s = 0.0002
        self.jitter_s = jitter_s
        self.bandwidth = math.inf
        self.cuts = 0
        self._loop = loop
        self._free_at = 0.0
        self._held: list[tuple[int, Callable[[], None]]] = []

    def send(self, size: int, arrive: Callable[[], None]) -> None:
        """Send a packet of `size` bytes, and call `arrive` when it is delivered."""
        if self.cuts:
            self._held.append((size, arrive))
            return
        self._free_at = max(self._free_at, self._loop.now) + size / self.bandwidth
        moment = self._free_at + self.latency_s + self.random() * self.jitter_s
        self._loop.at(moment, self._arrived, size, arrive)

    def _arrived(self, size: int, arrive: Callable[[], None]) -> None:
        if not self.cuts:
            arrive()
        else:
            self._held.append((size, arrive))

    def tell(self, arrive: Callable[[], None]) -> None:
        """Simulate a TCP acknowledgement by calling `arrive` immediately, or, if the network link
        is interrupted, after the link recovers.
        """
        if not self.cuts:
            arrive()
        else:
            self._held.append((0, arrive))

    def heal(self) -> None:
        """End one simulated outage of the network link. If no other outage is in progress, send the
        packets that were held back.
        """
        self.cuts = max(0, self.cuts - 1)
        if self.cuts:
            return
        held, self._held = self._held, []
        for size, arrive in held:
            self.send(size, arrive)
