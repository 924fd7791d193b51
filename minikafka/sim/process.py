"""Simulated machines and processes. A process owns callbacks, tasks and connections, and can pause
or crash.

A callback belongs to the process that is stored in its context. So when one process completes a
future, the waiting task still wakes up in its own process.
"""

import asyncio
from collections import deque
from collections.abc import Callable, Coroutine
from contextvars import Context, ContextVar
from random import Random
from typing import Any, Final, Protocol

from minikafka.runtime.clock import WALL_TIME_NS
from minikafka.runtime.entropy import NEW_SEED
from minikafka.runtime.slices import SLICE_NS
from minikafka.sim.disk import SimDisk

PROCESS: Final[ContextVar[Process]] = ContextVar("sim_process")

_WALL_START_NS: Final = 1_700_000_000 * 1_000_000_000
_SLICE_S: Final = 0.00005


class LoopServices(Protocol):
    """The interface of the simulated event loop that machines, processes and connections depend
    on.
    """

    now: float
    machines: dict[str, Machine]

    def stream(self, purpose: str) -> Random: ...
    def note(self, *event: object) -> None: ...
    def at(self, moment: float, callback: Callable[..., object], *args: object) -> None: ...
    def post(self, process: Process, callback: Callable[..., object], *args: object) -> None: ...
    def enqueue(self, process: Process) -> None: ...
    def dequeue(self, process: Process) -> None: ...
    def reap(self, process: Process) -> None: ...
    def end_connections(self, process: Process, *, reset: bool) -> None: ...
    def create_task[T](self, coro: Coroutine[Any, Any, T]) -> asyncio.Task[T]: ...
    def call_exception_handler(self, context: dict[str, Any]) -> None: ...


class Connection(Protocol):
    """The interface of a simulated transport that the owning process and the network depend on."""

    peer_machine: str

    def lose(self, error: Exception | None) -> None: ...
    def die(self, *, reset: bool) -> None: ...


class SimHandle(asyncio.TimerHandle):
    """The handle that `call_soon` and `call_at` return.

    `process` is None for an event that belongs to no process, such as the arrival of a packet.
    """

    __slots__ = ("args", "callback", "context", "is_cancelled", "process", "when_s")

    def __init__(
        self,
        callback: Callable[..., object],
        args: tuple[object, ...],
        context: Context | None,
        process: Process | None,
        when_s: float = 0.0,
    ) -> None:
        self.callback: Callable[..., object] | None = callback
        self.args = args
        self.context = context
        self.process = process
        self.when_s = when_s
        self.is_cancelled = False

    def cancel(self) -> None:
        """Cancel the callback, and drop the references to the callback and its arguments."""
        self.is_cancelled = True
        self.callback = None
        self.args = ()

    def cancelled(self) -> bool:
        return self.is_cancelled

    def when(self) -> float:
        """Return the time at which the callback is due, by the clock of its process."""
        return self.when_s

    def __repr__(self) -> str:
        return f"<SimHandle {self.callback!r}>"


class Process:
    """One run of a program on a simulated machine.

    Attributes:
        ready: The callbacks that are ready to run, in order.
        queued: Whether the process is among those from which the scheduler picks the next callback.
        stops: The number of pauses and blocking calls that currently suspend the process.
        busy_until: The time at which the current blocking call returns.
        signal_handlers: The handler of each signal, in the form that `signal.signal` accepts.
    """

    def __init__(self, loop: LoopServices, machine: Machine) -> None:
        self.loop = loop
        self.machine = machine
        self.dead = False
        self.queued = False
        self.stops = 0
        self.busy_until = 0.0
        self.ready: deque[SimHandle] = deque()
        self.tasks: list[asyncio.Task[Any]] = []
        self.transports: dict[Connection, None] = {}
        self.signal_handlers: dict[int, object] = {}
        self.context = Context()
        self.context.run(PROCESS.set, self)
        self.context.run(WALL_TIME_NS.set, machine.wall_ns)
        self.context.run(NEW_SEED.set, lambda: machine.seeds.getrandbits(64))
        self._ended_slices = 0
        if machine.slice_end_share:
            self.context.run(SLICE_NS.set, 1)
            self.context.run(WALL_TIME_NS.set, self._read_ticking_clock)

    def _read_ticking_clock(self) -> int:
        """Return the wall time, which at random has advanced by a slice of one nanosecond.

        Virtual time stands still during a callback, so no time slice would end otherwise.
        """
        if self.machine.slice_ends.random() < self.machine.slice_end_share:
            self._ended_slices += 1
            self.stall(_SLICE_S)  # Requests can then arrive before the work continues.
        return self.machine.wall_ns() + self._ended_slices

    def stop(self) -> None:
        """Suspend the process until every call of `stop` is matched by a call of `resume`."""
        self.stops += 1
        self.loop.dequeue(self)

    def resume(self) -> None:
        """Undo one suspension of a simulated process. The process runs again when no suspension is
        left.
        """
        self.stops -= 1
        self.loop.enqueue(self)

    def stall(self, seconds: float) -> None:
        """Simulate a blocking call, which suspends the process and advances its clock by
        `seconds`.
        """
        if seconds <= 0 or self.dead:
            return
        now = self.loop.now
        was_free = self.busy_until <= now
        self.busy_until = max(self.busy_until, now) + seconds
        if was_free:
            self.stop()
            self.loop.at(self.busy_until, self._returned)

    def _returned(self) -> None:
        if self.busy_until > self.loop.now:
            self.loop.at(self.busy_until, self._returned)
        else:
            self.resume()


class Machine:
    """A simulated machine with a host name, a disk, clocks, and at most one live process.

    Attributes:
        address: The IP address that peers see when this machine connects to them.
        rate, offset_s: The speed and offset of the monotonic clock, relative to virtual time.
        wall_offset_s: The offset of the wall clock.
        powered: False from a power loss or `vanish` until the next start.
        packet_loss: The share of outgoing packets that must be retransmitted, which lets other
            connections overtake them.
        slice_end_share: The probability that sliced work pauses at a step. A change applies to the
            next process.
    """

    def __init__(self, loop: LoopServices, name: str) -> None:
        self.loop = loop
        self.name = name
        number = len(loop.machines) + 1
        self.address = f"10.0.{number >> 8}.{number & 255}"
        self.process: Process | None = None
        self.disk: SimDisk | None = None
        self.rate = 1.0
        self.offset_s = 0.0
        self.wall_offset_s = 0.0
        self.powered = True
        self.packet_loss = 0.0
        self.slice_end_share = 0.0
        self.slice_ends = loop.stream(f"slices {name}")
        self.seeds = loop.stream(f"seeds {name}")

    def attach(self, disk: SimDisk) -> None:
        """Attach a disk to this machine.

        From then on, blocking disk calls suspend the machine's process, and a crash of the disk
        kills that process.
        """
        self.disk = disk
        disk.wall_ms = self.wall_ms
        disk.stall = self._stall
        disk.stalls.now_s = self._process_time_s
        disk.note = self._note_disk
        disk.on_crash = self.crash

    def start[T](self, main: Callable[[], Coroutine[Any, Any, T]]) -> asyncio.Task[T]:
        """Start a process that runs `main`, and return its main task.

        If `main` raises an exception, the loop's exception handler is called immediately.
        """
        assert self.process is None or self.process.dead, (
            f"machine {self.name} is already running a process"
        )
        self.powered = True
        process = self.process = Process(self.loop, self)
        task = process.context.copy().run(lambda: self.loop.create_task(main()))
        task.add_done_callback(self._ended, context=process.context)
        return task

    def wall_ms(self) -> int:
        return self.wall_ns() // 1_000_000

    def wall_ns(self) -> int:
        """Return the machine's wall clock time in nanoseconds. Production code reads this clock."""
        return _WALL_START_NS + int((self.loop.now + self.wall_offset_s) * 1_000_000_000)

    def pause(self) -> None:
        """Suspend the process, as SIGSTOP does. The kernel still accepts connections and data."""
        assert self.process is not None, "the machine has no process to pause"
        self.loop.note("pause", self.name)
        self.process.stop()

    def resume(self) -> None:
        """Resume the process, as SIGCONT does. Do nothing if the process is not suspended."""
        self.loop.note("resume", self.name)
        if self.process is not None and self.process.stops:
            self.process.resume()

    def crash(self, power: bool) -> None:
        """Terminate the process immediately, without running any more of its code.

        After a kill, the kernel closes the connections. After a power loss (`power`), the peers are
        not notified.
        """
        process = self.process
        if process is None or process.dead:
            return
        self.loop.note("crash", self.name, power)
        self.powered = not power
        process.dead = True
        self.loop.reap(process)
        self.loop.end_connections(process, reset=not power)
        if self.disk is not None:
            self.disk.crash(power)

    def vanish(self) -> None:
        """Stop answering new connections until the next start, like a container that was killed."""
        self.loop.note("vanish", self.name)
        self.powered = False

    def _ended(self, task: asyncio.Task[Any]) -> None:
        if not task.cancelled() and (failure := task.exception()) is not None:
            message = f"the main task of {self.name} failed"
            self.loop.call_exception_handler({"message": message, "exception": failure})

    def _stall(self, seconds: float) -> None:
        if self.process is not None:
            self.process.stall(seconds)

    def _process_time_s(self) -> float:
        return max(self.loop.now, 0.0 if self.process is None else self.process.busy_until)

    def _note_disk(self, *event: object) -> None:
        self.loop.note("disk", self.name, *event)
