"""Logs which brokers cannot be reached, and why, while the client keeps retrying."""

import asyncio
import logging
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final, NamedTuple

logger = logging.getLogger("minikafka_client")

_WARN_AFTER_S: Final = 1.0
"""The delay before an unreachable address is logged. A restarting broker is often back by then."""
_FORGOTTEN_AFTER_S: Final = 60.0
"""An address that has not been tried for this long is no longer mentioned in error messages."""
_NO_ANSWER: Final = "no answer"
_SLOW_LOOKUP: Final = "the lookup of the host name has not finished"

Address = tuple[str, int]


class _Outage:
    """The state of a broker address that has not responded to connection attempts yet.

    `timer` schedules a warning about the address, and is None once that warning has been logged.
    """

    __slots__ = ("label", "reason", "timer", "tried_at")

    def __init__(self, label: str, timer: asyncio.TimerHandle) -> None:
        self.label = label
        self.reason = _NO_ANSWER
        self.timer: asyncio.TimerHandle | None = timer
        self.tried_at = 0.0


class _WrongNode(NamedTuple):
    address: Address
    reason: str
    logged_at: float


class Reachability:
    """Logs one warning when a broker address stays unreachable, and a message when it recovers."""

    def __init__(self) -> None:
        self._loop = asyncio.get_running_loop()
        self._outages: dict[Address, _Outage] = {}
        self._wrong_nodes: dict[str, _WrongNode] = {}
        self._lookups: list[Address] = []
        self._handshakes_s: dict[Address, float] = {}

    @property
    def handshake_s(self) -> float:
        """How long it takes to open a connection to the most distant broker, or 0 if unknown."""
        return max(self._handshakes_s.values(), default=0)

    def note_handshake(self, address: Address, duration_s: float) -> None:
        """Record how long a connection took to open, so that a distant broker gets more time."""
        self._handshakes_s[address] = duration_s

    def trying(self, address: Address, label: str) -> None:
        """Record the start of a connection attempt. `label` identifies the address in messages."""
        self._forget_old()
        if address not in self._outages:
            # Authentication can take twice as long as the handshake that precedes it.
            usual_s = 3 * self._handshakes_s.get(address, self.handshake_s)
            timer = self._loop.call_later(_WARN_AFTER_S + usual_s, self._warn, address)
            self._outages[address] = _Outage(label, timer)
        self._outages[address].tried_at = self._loop.time()

    @contextmanager
    def looking_up(self, address: Address) -> Iterator[None]:
        """Blame the lookup of the host name while the block runs, unless a failure is known."""
        self._replace_reason(address, _NO_ANSWER, _SLOW_LOOKUP)
        self._lookups.append(address)
        try:
            yield
        finally:
            self._lookups.remove(address)
            self._replace_reason(address, _SLOW_LOOKUP, _NO_ANSWER)

    def is_looking_up(self, address: Address) -> bool:
        return address in self._lookups

    def _replace_reason(self, address: Address, old: str, new: str) -> None:
        if (outage := self._outages.get(address)) is not None and outage.reason == old:
            outage.reason = new

    def failed(self, address: Address, reason: str) -> None:
        if address in self._outages:
            self._outages[address].reason = reason

    def reached(self, address: Address) -> None:
        """Record that a broker address has responded, so that it no longer counts as
        unreachable.
        """
        outage = self._outages.pop(address, None)
        if outage is None:
            return
        if outage.timer is None:
            logger.info("%s can be reached again", outage.label)
        else:
            outage.timer.cancel()

    def wrong_node(self, address: Address, label: str, reason: str) -> None:
        """Log that a broker's address leads to another node, at most once a minute.

        The address does not count as down, because the node that answers there may be in use.
        """
        self._forget_old()
        if label not in self._wrong_nodes:
            self._wrong_nodes[label] = _WrongNode(address, reason, self._loop.time())
            logger.warning("%s: %s", label, reason)

    def right_node(self, label: str) -> None:
        """Record that a broker has confirmed its id."""
        self._wrong_nodes.pop(label, None)

    def misleading(self) -> list[Address]:
        """Return the advertised addresses that have recently led to another node."""
        self._forget_old()
        return [each.address for each in self._wrong_nodes.values()]

    def is_down(self, address: Address) -> bool:
        """Return whether a broker address has been logged as unreachable and has not responded
        since.
        """
        outage = self._outages.get(address)
        return outage is not None and outage.timer is None

    def reasons(self) -> list[str]:
        """Return a message for each recently tried broker address that has not been reached.

        Each message names the address and the reason for the failure.
        """
        self._forget_old()
        return [f"{each.label}: {each.reason}" for each in self._outages.values()] + [
            f"{label}: {each.reason}" for label, each in self._wrong_nodes.items()
        ]

    def close(self) -> None:
        for outage in self._outages.values():
            if outage.timer is not None:
                outage.timer.cancel()

    def _forget_old(self) -> None:
        oldest = self._loop.time() - _FORGOTTEN_AFTER_S
        self._wrong_nodes = {
            label: each for label, each in self._wrong_nodes.items() if each.logged_at >= oldest
        }
        for address, outage in list(self._outages.items()):
            if outage.timer is None and outage.tried_at < oldest:
                del self._outages[address]

    def _warn(self, address: Address) -> None:
        outage = self._outages[address]
        outage.timer = None
        logger.warning("%s cannot be reached: %s", outage.label, outage.reason)
