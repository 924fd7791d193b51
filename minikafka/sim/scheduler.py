"""Virtual time and the order of callbacks, both determined by a seed.

Time starts at 0 and jumps to the next timer when no callback is ready. Time also advances by one
tick per callback. Without the tick, polling loops would never end, and callbacks of different
processes would rarely compete. The callbacks of one process keep their order, as asyncio
guarantees, and the next process is chosen at random.
"""

import math
import zlib
from collections.abc import Callable
from contextvars import Context, copy_context
from heapq import heappop, heappush
from random import Random
from struct import Struct
from typing import Final, Literal

from minikafka.sim.errors import Deadlock, Runaway, VirtualTimeout
from minikafka.sim.process import PROCESS, Process, SimHandle

Order = Literal["hosts", "shuffle"]
"""The order in which the callbacks of one process run.

With "hosts", they run in the order in which they were scheduled, as asyncio guarantees. The value
"shuffle" breaks that guarantee, in order to find code that depends on the order more than it
should.
"""

TICK_S: Final = 1e-5
RUNAWAY_CALLBACKS: Final = 1_000_000
_pack_time: Final = Struct(">f").pack


class Scheduler:
    """The callback queues and timers of a simulation.

    Attributes:
        now: The virtual time in seconds.
        steps: The number of callbacks that have run.
        digest: The checksum of all traced events.
        trace: If set to a list, it receives one line per event.
        watch: A read-only observer that is called with the process after each callback.
        current: The process whose callback is running.
        outside: The process for code that belongs to no machine, such as the scenario itself.
    """

    current: Process
    outside: Process

    def __init__(self, seed: int | str, order: Order, limit_s: float) -> None:
        self.seed = seed
        self.now = 0.0
        self.steps = 0
        self.digest = 0
        self.trace: list[str] | None = None
        self.watch: Callable[[Process], None] | None = None
        self._order = order
        self._limit_s = limit_s
        self._burst = 0
        self._sequence = 0
        self._timers: list[tuple[float, int, SimHandle]] = []
        self._runnable: list[Process] = []
        self._random = self.stream("scheduler").random
        self._closed = False
        # The objects of dead processes are kept until the loop closes. Collecting them earlier
        # would run their `finally` blocks, and a dead process must not run any code.
        self._dead_objects: list[object] = []

    # -- the seed and the trace -------------------------------------------------------------------

    def stream(self, purpose: str) -> Random:
        """Return a separate random generator for `purpose`, so that using it does not change any
        other random choice.

        Only the generator's methods `random()` and `getrandbits()` give the same results in every
        Python version.
        """
        return Random(f"{self.seed}/{purpose}")

    def note(self, *event: object) -> None:
        """Add an event to the run's checksum (`digest`) and to the trace.

        Two runs of the same seed must add the same events.
        """
        text = repr(event)
        self.digest = zlib.crc32(_pack_time(self.now) + text.encode(), self.digest)
        if self.trace is not None:
            self.trace.append(f"{self.now:.9f} {text}")

    # -- the asyncio interface --------------------------------------------------------------------

    def time(self) -> float:
        """Return the monotonic time of the current process, in seconds."""
        process = self.current
        machine = process.machine
        now = max(self.now, process.busy_until)
        return now * machine.rate + machine.offset_s

    def call_soon(
        self, callback: Callable[..., object], *args: object, context: Context | None = None
    ) -> SimHandle:
        """Queue a callback in the simulated process that `context` belongs to, by default the
        caller's process.
        """
        if context is None:
            context = copy_context()
        process = context.get(PROCESS) or self.outside
        handle = SimHandle(callback, args, context, process)
        self._put(process, handle)
        return handle

    def call_soon_threadsafe(
        self, callback: Callable[..., object], *args: object, context: Context | None = None
    ) -> SimHandle:
        """Queue a callback like `call_soon`, since the simulation has no threads."""
        return self.call_soon(callback, *args, context=context)

    def call_later(
        self,
        delay: float,
        callback: Callable[..., object],
        *args: object,
        context: Context | None = None,
    ) -> SimHandle:
        """Schedule a callback to run after `delay` seconds, as measured by the clock of the
        simulated process.
        """
        return self.call_at(self.time() + delay, callback, *args, context=context)

    def call_at(
        self,
        when: float,
        callback: Callable[..., object],
        *args: object,
        context: Context | None = None,
    ) -> SimHandle:
        """Schedule a callback for the time `when` on the clock of its simulated process. The
        callback never runs early.
        """
        if context is None:
            context = copy_context()
        process = context.get(PROCESS) or self.outside
        handle = SimHandle(callback, args, context, process, when)
        self._push(_virtual_time(when, process), handle)
        return handle

    # -- the interface for simulated hardware -----------------------------------------------------

    def at(self, moment: float, callback: Callable[..., object], *args: object) -> None:
        """Schedule an event that runs outside all processes, such as the arrival of a packet."""
        self._push(moment, SimHandle(callback, args, None, None, moment))

    def post(self, process: Process, callback: Callable[..., object], *args: object) -> None:
        self._put(process, SimHandle(callback, args, process.context, process))

    def enqueue(self, process: Process) -> None:
        """Make a process runnable if it has ready callbacks and is neither suspended nor dead."""
        if process.ready and not (process.queued or process.stops or process.dead):
            process.queued = True
            self._runnable.append(process)

    def dequeue(self, process: Process) -> None:
        """Stop the scheduler from running a process's callbacks until the process is enqueued
        again.
        """
        if process.queued:
            process.queued = False
            self._runnable.remove(process)

    def reap(self, process: Process) -> None:
        """Stop scheduling a dead process, and keep its objects alive until the loop closes."""
        self.dequeue(process)
        for task in process.tasks:
            # suppresses asyncio's warning
            task._log_destroy_pending = False  # type: ignore[attr-defined]
        self._dead_objects.append(tuple(process.ready))
        self._dead_objects.append(process)
        process.ready.clear()

    # -- running ----------------------------------------------------------------------------------

    def step(self) -> None:
        """Run one callback, or advance time to the next timer.

        Raises `Deadlock`, `Runaway` or `VirtualTimeout` if the simulation cannot continue.
        """
        timers = self._timers
        if timers and timers[0][0] <= self.now:
            self._fire_timers()
        runnable = self._runnable
        if not runnable:
            self._move_time()
            return
        chosen = int(self._random() * len(runnable)) if len(runnable) > 1 else 0
        process = runnable[chosen]
        ready = process.ready
        if self._order == "shuffle" and len(ready) > 1:
            ready.rotate(-int(self._random() * len(ready)))
        handle = ready.popleft()
        if not ready:
            del runnable[chosen]
            process.queued = False
        callback, context = handle.callback, handle.context
        if callback is None or context is None:
            return  # cancelled
        self.now += TICK_S
        self.steps += 1
        self._burst += 1
        if self._burst > RUNAWAY_CALLBACKS:
            raise Runaway(
                f"{self._burst} callbacks ran without the loop becoming idle. The next is "
                f"{handle!r}"
            )
        self.current = process
        try:
            context.run(callback, *handle.args)
        except SystemExit, KeyboardInterrupt:
            raise
        except BaseException as error:  # noqa: BLE001  # a loop outlives its callbacks
            self.failed(process, handle, error)
        finally:
            self.current = self.outside
        if self.watch is not None:
            self.watch(process)

    def failed(self, process: Process, handle: SimHandle, error: BaseException) -> None:
        """Handle an exception that a callback has raised."""
        raise NotImplementedError

    def waiting(self) -> str:
        """Describe the unfinished tasks, for the message of a `Deadlock` or `VirtualTimeout`."""
        raise NotImplementedError

    def _move_time(self) -> None:
        timers = self._timers
        while timers and timers[0][2].is_cancelled:
            heappop(timers)
        if not timers:
            raise Deadlock(self.waiting())
        self._burst = 0
        self.now = timers[0][0]
        if self.now > self._limit_s:
            raise VirtualTimeout(self.waiting())

    def _fire_timers(self) -> None:
        timers, now = self._timers, self.now
        while timers and timers[0][0] <= now:
            due = heappop(timers)[2]
            if due.callback is None:
                continue  # cancelled
            if due.process is None:
                due.callback(*due.args)
            else:
                self._put(due.process, due)

    def _put(self, process: Process, handle: SimHandle) -> None:
        if process.dead or self._closed:
            self._dead_objects.append(handle)
            return
        process.ready.append(handle)
        if not process.queued and not process.stops:
            process.queued = True
            self._runnable.append(process)

    def _push(self, moment: float, handle: SimHandle) -> None:
        self._sequence += 1
        heappush(self._timers, (moment, self._sequence, handle))


def _virtual_time(when: float, process: Process) -> float:
    """Convert a time on a process's clock to virtual time, rounding up so that no timer is
    early.
    """
    machine = process.machine
    if machine.rate == 1.0 and not machine.offset_s:
        return when
    moment = (when - machine.offset_s) / machine.rate
    while moment * machine.rate + machine.offset_s < when:
        moment = math.nextafter(moment, math.inf)
    return moment
