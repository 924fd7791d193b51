"""The TLS handshakes of a server take turns, so that they hold up nobody who is through with his.

A step of a handshake costs milliseconds of signing or verifying, and anybody can ask for a
thousand at once. They are taken in slices, between which the loop serves everything else.
"""

import asyncio
from typing import Final, Protocol

HANDSHAKE_TIMEOUT_S: Final = 30.0
BEGUN_MAX: Final = 1024
"""Handshakes for which OpenSSL holds memory, about 50 KiB each. Beyond that the oldest goes."""

_SLICE_MIN_S: Final = 0.001
_SLICE_MAX_S: Final = 0.010


class Handshake(Protocol):
    """The handshake of one connection."""

    def step(self) -> None:
        """Go on with what the client has sent."""
        ...

    def give_up(self, reason: str) -> None:
        """Close the connection."""
        ...


class Handshakes:
    """Owns the order in which handshakes go on, and the bounds on their time and number.

    Those that have begun come before new ones: else in a rush none would end before all have begun.
    A slice lasts as long as the loop has spent on other things since the last one, within bounds:
    a busy server still lets clients in, and gives them at most half of its time.
    """

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self._loop = loop
        self._timers: dict[Handshake, asyncio.TimerHandle] = {}
        self._begun: dict[Handshake, None] = {}
        self._going_on: dict[Handshake, None] = {}
        self._beginning: dict[Handshake, None] = {}
        self._is_scheduled = False

    def add(self, handshake: Handshake) -> None:
        """A connection was let in: its time runs."""
        reason = f"no TLS handshake within {HANDSHAKE_TIMEOUT_S:g} s"
        self._timers[handshake] = self._loop.call_later(
            HANDSHAKE_TIMEOUT_S, handshake.give_up, reason
        )

    def wait_for_turn(self, handshake: Handshake) -> None:
        """Something has come in: have `step` called."""
        (self._going_on if handshake in self._begun else self._beginning)[handshake] = None
        self._schedule()

    def remove(self, handshake: Handshake) -> None:
        """It is over, in whatever way; nothing if it was not added."""
        if handshake in self._timers:
            self._timers.pop(handshake).cancel()
            for handshakes in (self._begun, self._going_on, self._beginning):
                handshakes.pop(handshake, None)

    def _schedule(self) -> None:
        if not self._is_scheduled and (self._going_on or self._beginning):
            self._is_scheduled = True
            self._loop.call_soon(self._take_slice, self._loop.time())

    def _take_slice(self, scheduled_at: float) -> None:
        now = self._loop.time()
        until = now + min(max(now - scheduled_at, _SLICE_MIN_S), _SLICE_MAX_S)
        try:
            while waiting := self._going_on or self._beginning:
                handshake = next(iter(waiting))
                del waiting[handshake]
                self._begun[handshake] = None
                if len(self._begun) > BEGUN_MAX:
                    oldest = next(iter(self._begun))
                    self.remove(oldest)
                    oldest.give_up(f"the oldest of {BEGUN_MAX} unfinished TLS handshakes")
                handshake.step()
                if self._loop.time() >= until:
                    break
        finally:
            self._is_scheduled = False
            self._schedule()
