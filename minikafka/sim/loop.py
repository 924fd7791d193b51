"""The simulated asyncio event loop, which adds tasks, futures, an executor and connections to the
callback scheduling in the module `scheduler`.

The loop derives directly from `AbstractEventLoop`. The scheduler of `BaseEventLoop` is private, has
a single queue for all callbacks, and cannot advance a float clock beyond 2**24 seconds.
"""

import asyncio
import gc
import inspect
import math
import sys
import traceback
import warnings
from collections.abc import Callable, Coroutine, Iterator
from contextlib import contextmanager
from contextvars import Context, copy_context
from typing import Any, Final

from minikafka.sim.errors import StopSimulation
from minikafka.sim.name_service import NameService
from minikafka.sim.network import Network, SimServer
from minikafka.sim.process import PROCESS, Machine, Process, SimHandle
from minikafka.sim.scheduler import Order, Scheduler

ExceptionHandler = Callable[[asyncio.AbstractEventLoop, dict[str, Any]], object]

_EXECUTOR_S: Final = 1e-3
_CLEANUP_AWAITS_MAX: Final = 20
_TASKS_LISTED_MAX: Final = 20
_TASKS_SWEPT_FROM: Final = 64


class SimTask(asyncio.Task[Any]):
    """A task that hashes by its sequence number, so that sets of tasks have the same order in every
    run.
    """

    def __init__(
        self,
        coroutine: Coroutine[Any, Any, Any],
        number: int,
        *,
        loop: asyncio.AbstractEventLoop,
        name: str | None,
        context: Context | None,
    ) -> None:
        self.number = number
        super().__init__(coroutine, loop=loop, name=name or f"task-{number}", context=context)

    def __hash__(self) -> int:
        return self.number

    def __eq__(self, other: object) -> bool:
        return self is other


class SimLoop(Scheduler, asyncio.AbstractEventLoop):
    """The event loop of one simulation run, which runs all simulated machines in virtual time.

    Use the context manager `simulation` to create the loop. `errors` collects the exceptions that
    no code has handled.
    """

    def __init__(
        self, seed: int | str = 0, *, order: Order = "hosts", limit_s: float = math.inf
    ) -> None:
        super().__init__(seed, order, limit_s)
        self.errors: list[dict[str, Any]] = []
        self.machines: dict[str, Machine] = {}
        self.network = Network(self)
        self.name_service = NameService(self)
        self._executor_random = self.stream("executor").random
        self._tasks = 0
        self._generators: list[object] = []
        self._handler: ExceptionHandler | None = None
        self._running = False
        self._stopping = False
        outside = Machine(self, "outside")
        self.outside = self.current = outside.process = Process(self, outside)

    def machine(self, name: str) -> Machine:
        """Return the machine with this name, creating it on first use."""
        if name not in self.machines:
            self.machines[name] = Machine(self, name)
        return self.machines[name]

    # -- running ----------------------------------------------------------------------------------

    def run_forever(self) -> None:
        """Run callbacks until `stop` is called."""
        hooks = sys.get_asyncgen_hooks()
        asyncio._set_running_loop(self)
        sys.set_asyncgen_hooks(firstiter=self._generators.append, finalizer=_ignore)
        self._running = True
        try:
            while not self._stopping:
                self.step()
        finally:
            self._stopping = self._running = False
            asyncio._set_running_loop(None)
            sys.set_asyncgen_hooks(*hooks)

    def run_until_complete(self, future: Any) -> Any:
        """Run a coroutine or future that belongs to no simulated machine, and return its result."""
        if not asyncio.isfuture(future):
            future = self.outside.context.copy().run(self.create_task, future)
        future.add_done_callback(lambda _: self.stop())
        self.run_forever()
        return future.result()

    def stop(self) -> None:
        """Make `run_forever` return after the current callback."""
        self._stopping = True

    def interrupt(self) -> None:
        """Schedule a callback at the current virtual time that aborts the simulation by raising
        `StopSimulation`.
        """
        self.at(self.now, _raise_stop_simulation)

    def is_running(self) -> bool:
        return self._running

    def is_closed(self) -> bool:
        return self._closed

    def close(self) -> None:
        """Kill all processes and close the loop.

        The coroutines of dead processes are closed only now, when their cleanup code can no longer
        affect the simulation.
        """
        for machine in self.machines.values():
            machine.crash(power=False)
        self.reap(self.outside)
        self._closed = True
        hook = sys.unraisablehook
        sys.unraisablehook = _ignore
        # The `finally` blocks of dead processes may create coroutines that are never awaited.
        with warnings.catch_warnings(action="ignore", category=RuntimeWarning):
            for dead_object in self._dead_objects:
                for task in dead_object.tasks if isinstance(dead_object, Process) else ():
                    _unwind(task)
            self._dead_objects.clear()
            self._timers.clear()
            self._generators.clear()
        sys.unraisablehook = hook

    async def shutdown_asyncgens(self) -> None:
        """Do nothing, because the owner of each asynchronous generator closes it."""

    async def shutdown_default_executor(self, timeout: float | None = None) -> None:  # noqa: ASYNC109  # asyncio's interface
        """Do nothing, because the simulation has no threads."""

    # -- tasks and futures ------------------------------------------------------------------------

    def create_future(self) -> asyncio.Future[Any]:
        return asyncio.Future(loop=self)

    def get_task_factory(self) -> None:
        """Return None, because the simulated event loop does not support custom task factories."""

    def create_task[T](
        self,
        coro: Coroutine[Any, Any, T],
        *,
        name: str | None = None,
        context: Context | None = None,
        **_: Any,
    ) -> asyncio.Task[T]:
        """Start a task in the process that `context` belongs to, by default the current process."""
        self._tasks += 1
        task = SimTask(coro, self._tasks, loop=self, name=name, context=context)
        process = (context or copy_context()).get(PROCESS) or self.outside
        tasks = process.tasks
        tasks.append(task)
        # Finished tasks are removed whenever the length of the list reaches a power of two.
        if len(tasks) >= _TASKS_SWEPT_FROM and len(tasks) & (len(tasks) - 1) == 0:
            tasks[:] = [each for each in tasks if not each.done()]
        return task

    def run_in_executor[T](  # type: ignore[override]  # there is only one executor
        self, executor: object, func: Callable[..., T], *args: Any
    ) -> asyncio.Future[T]:
        """Run `func` after a random delay, and deliver its result after another delay.

        The calling process may crash after `func` has run and before the result is delivered.
        """
        future: asyncio.Future[T] = self.create_future()
        process = self.current

        def work() -> None:
            if process.dead:
                return
            deliver: Callable[[], None]
            try:
                result = process.context.copy().run(func, *args)
            except Exception as error:  # noqa: BLE001  # the caller receives any exception
                failure = error
                # mirrors the else branch
                deliver = lambda: future.set_exception(failure)  # noqa: E731  # as below
            else:
                deliver = lambda: future.set_result(result)  # noqa: E731  # too short for a def
            self.at(self.now + self._executor_random() * _EXECUTOR_S, arrive, deliver)

        def arrive(deliver: Callable[[], None]) -> None:
            if not process.dead and not future.done():
                deliver()

        self.at(self.now + self._executor_random() * _EXECUTOR_S, work)
        return future

    def add_signal_handler(  # type: ignore[override]  # the arguments are not checked
        self, sig: int, callback: Callable[..., object], *args: Any
    ) -> None:
        """Handle a simulated signal to the current process. Real signals are not affected."""
        self.current.signal_handlers[sig] = lambda *_: callback(*args)

    def remove_signal_handler(self, sig: int) -> bool:
        return self.current.signal_handlers.pop(sig, None) is not None

    # -- errors -----------------------------------------------------------------------------------

    def failed(self, process: Process, handle: SimHandle, error: BaseException) -> None:
        """Pass a callback's exception to the exception handler, unless the process is dead."""
        if not process.dead:
            message = f"{handle!r} of {process.machine.name} failed"
            self.call_exception_handler({"message": message, "exception": error})

    def call_exception_handler(self, context: dict[str, Any]) -> None:
        """Call the exception handler, or add the error to `errors` if no handler is set."""
        if self._handler is not None:
            self._handler(self, context)
        else:
            self.errors.append(context)

    def set_exception_handler(self, handler: ExceptionHandler | None) -> None:
        """Send unhandled errors to `handler` instead of collecting them in `errors`."""
        self._handler = handler

    def get_debug(self) -> bool:
        """Return False, because asyncio's debug mode measures real time."""
        return False

    def set_debug(self, enabled: bool) -> None:
        """Do nothing, because the simulated loop has no debug mode."""

    def waiting(self) -> str:
        """Describe the unfinished tasks, for use in an error message."""
        processes = [self.outside, *(m.process for m in self.machines.values() if m.process)]
        tasks = [
            f"{process.machine.name}: {task.get_name()}"
            for process in processes
            for task in process.tasks
            if not task.done()
        ]
        names = ", ".join(tasks[:_TASKS_LISTED_MAX])
        return f"seed {self.seed}, {self.now:.3f} s, {len(tasks)} tasks are waiting: {names}"

    # -- connections ------------------------------------------------------------------------------

    def end_connections(self, process: Process, *, reset: bool) -> None:
        """Close the connections of a dead process.

        `reset` selects whether the peers receive a connection reset. It is False if the process's
        machine has lost power.
        """
        self.network.forget(process, reset=reset)

    async def create_server(  # type: ignore[override]  # no sockets, no TLS
        self,
        protocol_factory: Callable[[], asyncio.BaseProtocol],
        host: str | None = None,
        port: int | None = None,
        *,
        start_serving: bool = True,
        **_: Any,
    ) -> SimServer:
        """Bind a port on the current machine, and accept connections if `start_serving` is true."""
        server = self.network.listen(self.current, protocol_factory, host, port or 0)
        server.serving = start_serving
        return server

    async def getaddrinfo(self, host: Any, port: Any, **_: Any) -> list[Any]:
        """Resolve a host name with the simulated name service."""
        return [(0, 0, 0, "", (await self.name_service.look_up(self.current.machine, host), port))]

    async def create_connection(  # type: ignore[override]  # no sockets, no TLS
        self,
        protocol_factory: Callable[[], asyncio.BaseProtocol],
        host: str | None = None,
        port: int | None = None,
        **_: Any,
    ) -> tuple[asyncio.Transport, asyncio.BaseProtocol]:
        """Connect to `port` on the machine whose name or address is `host`, without a lookup."""
        assert host is not None, "a simulated connection needs a host name"
        assert port is not None, "a simulated connection needs a port"
        future = self.create_future()
        machine = self.name_service.machine_at(host)
        self.network.connect(self.current, protocol_factory, machine, port, future)
        connected: tuple[asyncio.Transport, asyncio.BaseProtocol] = await future
        return connected


@contextmanager
def simulation(
    seed: int | str = 0, *, order: Order = "hosts", limit_s: float = math.inf
) -> Iterator[SimLoop]:
    """Yield a new simulated event loop, and close it after the `with` block.

    The cyclic garbage collector is disabled in the block, because its timing depends on unrelated
    objects in the interpreter and would make runs differ.
    """
    was_enabled = gc.isenabled()
    gc.disable()
    # unused methods are omitted
    loop = SimLoop(seed, order=order, limit_s=limit_s)  # type: ignore[abstract]
    try:
        yield loop
    finally:
        loop.close()
        if was_enabled:
            gc.enable()


def _raise_stop_simulation() -> None:
    raise StopSimulation


def _unwind(task: asyncio.Task[Any]) -> None:
    """Close the coroutine of an unfinished task, so that the garbage collector does not have to."""
    if task.done():
        if not task.cancelled():
            task.exception()  # This keeps asyncio from logging "exception was never retrieved".
        return
    coroutine = task.get_coro()
    try:
        if inspect.iscoroutine(coroutine):
            if inspect.getcoroutinestate(coroutine) == inspect.CORO_CREATED:
                # The task was killed before its first step, so the coroutines that it received as
                # arguments will never be awaited.
                for given in inspect.getcoroutinelocals(coroutine).values():
                    if inspect.iscoroutine(given):
                        given.close()
            for _ in range(_CLEANUP_AWAITS_MAX):
                # Unlike `close`, this gets past `finally` blocks that await something.
                coroutine.throw(GeneratorExit)
    except BaseException as error:  # noqa: BLE001  # errors of dead processes do not matter
        # The traceback's frames may hold a coroutine that a `finally` block could not start.
        failure: BaseException | None = error
        while failure is not None:
            traceback.clear_frames(failure.__traceback__)
            failure = failure.__context__


def _ignore(_: object) -> None:
    """Ignore a finalizer call or an unraisable exception from a dead process."""
