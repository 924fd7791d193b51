"""Decides when one cell's fault happens. The application and the relay both report to it."""

import asyncio
import time
from collections.abc import Awaitable, Callable

from long_runs.client_faults.cells import Cell, Fault, Twist
from minikafka.protocol.apis import ApiKey

FAULTY_ATTEMPT = 2
_OUTAGE_S = 9
_PAUSE_S = 7
"""Both are longer than the producers' delivery timeout."""


class Injection:
    """The state of a cell's fault, and the trace of the cell's calls and requests."""

    def __init__(self, cell: Cell, pause_client: Callable[[float], None]) -> None:
        self.cell = cell
        self.attempt = 0
        """The number of the application's current transaction, or of its record if it has none."""
        self.has_happened = asyncio.Event()
        self.trace: list[str] = []
        self._pause_client = pause_client
        self._started = time.monotonic()
        self._hit_attempt: int | None = None
        self._outage_end = 0.0
        self._deliver: Callable[[], Awaitable[None]] | None = None

    def note(self, text: str) -> None:
        self.trace.append(f"{time.monotonic() - self._started:6.2f} {text}")

    def fault_for(self, api: ApiKey) -> Fault:
        """Choose the fault for a request that the client has just sent."""
        if api is ApiKey.PRODUCE and time.monotonic() < self._outage_end:
            if self.cell.twist is Twist.PAUSE:
                self.end_outage()
                self._pause_client(_PAUSE_S)
            return Fault.LOST
        is_due = self.attempt >= FAULTY_ATTEMPT or api is ApiKey.INIT_PRODUCER_ID
        if api is self.cell.request and is_due and self._hit_attempt is None:
            # A producer starts before its first transaction, or during it.
            self._hit_attempt = max(self.attempt, 1)
            return self.cell.fault
        return Fault.NONE

    def postpone(self) -> None:
        """Move the fault to the next request, because the chosen one has had no effect."""
        self._hit_attempt = None

    def happen(self) -> None:
        """Record that a request has suffered its fault. The first one starts any outage."""
        if self.cell.twist and not self.has_happened.is_set():
            self._outage_end = time.monotonic() + _OUTAGE_S
        self.has_happened.set()

    def end_outage(self) -> None:
        self._outage_end = 0.0

    def hold(self, deliver: Callable[[], Awaitable[None]]) -> None:
        """Keep the function that delivers the late request."""
        self._deliver = deliver

    async def reach(self, moment: Fault) -> None:
        """Deliver the late request, if it waits for this moment of a later transaction."""
        is_later = self._hit_attempt is not None and self.attempt > self._hit_attempt
        if moment is self.cell.fault and is_later:
            await self.release()

    async def release(self) -> None:
        """Deliver the late request, if there is one."""
        deliver, self._deliver = self._deliver, None
        if deliver is not None:
            await deliver()
