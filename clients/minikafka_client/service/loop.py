"""The lifecycle that `Service` and `ShareService` share, from startup to shutdown."""

import asyncio
import logging
import os
import signal
import threading
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import AsyncExitStack, contextmanager
from signal import Signals
from typing import NamedTuple, Protocol, Self

from minikafka.runtime.tasks import Scope, call_in_loop
from minikafka_client.cluster.lifetime import spawn_essential
from minikafka_client.config import at_least
from minikafka_client.consumer import Stall
from minikafka_client.errors import ClientError, Closed
from minikafka_client.fetched import TopicPartition
from minikafka_client.service.health import Health, State, Watchdog
from minikafka_client.service.lifespan import Lifespan
from minikafka_client.service.processor import RecordProcessor
from minikafka_client.service.work import Work

logger = logging.getLogger(__name__)


class _Client(Protocol):
    async def start(self) -> None: ...

    async def close(self) -> None: ...

    def metrics(self) -> dict[str, float]: ...


class Condition(NamedTuple):
    """The facts from which a service's health is computed.

    `problem` describes a failure to communicate with the brokers.
    """

    problem: str | None
    in_progress: Sequence[Work]
    stalls: Mapping[TopicPartition, Stall]
    assignment: list[TopicPartition]


class ServiceLoop(ABC):
    """The base class of `Service` and `ShareService`, which implements startup, health and
    shutdown.

    A subclass provides the consumer, reads records from it, and finishes the records in progress at
    shutdown.
    """

    _consumer: _Client

    def __init__(
        self,
        processor: RecordProcessor,
        drain_timeout_ms: float,
        stuck_after_ms: float,
        stop_signals: Iterable[Signals],
    ) -> None:
        at_least("drain_timeout_ms", drain_timeout_ms, 0)
        at_least("stuck_after_ms", stuck_after_ms, 1)
        self._processor = processor
        self._drain_timeout_s = drain_timeout_ms / 1000
        self._watchdog = Watchdog(stuck_after_ms / 1000)
        self._stop_signals = tuple(stop_signals)
        self._loop: asyncio.AbstractEventLoop | None = None
        self._stopping = asyncio.Event()
        self._state: State = "new"
        self._failure: BaseException | None = None
        self._lifespan: Lifespan | None = None
        self._started: asyncio.Future[None] | None = None

    async def __aenter__(self) -> Self:
        """Start the service in the background, and return it once it has connected.

        No signal handlers are installed, so `stop_signals` has no effect. If the service fails
        later, the body of the `async with` block is not interrupted. The error is logged and
        reported by `health` immediately, and is raised when the block exits.

        Raises:
            Closed: The service has already been run.
            ClientError: The service could not start.
        """
        self._started = self._begin().create_future()
        self._lifespan = Lifespan(self._run(stop_signals=()), self.stop)
        await self._lifespan.wait_until(self._started)
        return self

    async def __aexit__(self, *_: object) -> None:
        """Shut the service down gracefully, even if the `async with` block raised an exception or
        was cancelled.

        Raises:
            ClientError: An error has stopped the service. See `run`.
        """
        assert self._lifespan is not None, "the service's `async with` block must have been entered"
        await self._lifespan.close()

    async def run(self) -> None:
        """Handle records until `stop` is called or a stop signal arrives, and then shut down.

        The shutdown finishes the records in progress, commits and leaves the group. It takes at
        most `drain_timeout_ms` plus `close_timeout_ms`. Cancelling this call, or sending a second
        signal, skips the wait for the records in progress.

        Raises:
            HandlerError: A `Service` without a dead-letter topic ran out of attempts for a record.
            DeserializationError: A `Service` without a dead-letter topic read an unreadable record.
            Closed: The service has already been run.
            ClientError: The service could not start, or hit an error that is not retriable.
        """
        self._begin()
        await self._run(self._stop_signals)

    def stop(self) -> None:
        """Begin a graceful shutdown of the service. The `run` method returns when it is complete.

        This method is thread-safe, and a handler may call it.
        """
        if self._loop is None:
            self._stop()
        else:
            call_in_loop(self._loop, self._stop)

    def health(self) -> Health:
        """Return the service's current `Health`. This sends no request and is thread-safe."""
        state, (problem, jobs, stalls, assignment) = self._state, self._condition()
        if self._failure is not None:
            problem = str(self._failure)
        if problem is None and state in ("running", "draining"):
            dead_letters = self._processor.dead_letters
            problem = dead_letters.problem if dead_letters else None
            problem = problem or self._watchdog.problem(jobs, stalls)
        healthy = state == "running" and problem is None
        return Health(healthy, state, problem, assignment, sum(self.lag().values()), len(jobs))

    def metrics(self) -> dict[str, float]:
        """Return the metrics of the service's consumer and of its record handler, by name."""
        return self._consumer.metrics() | self._processor.metrics.snapshot()

    @abstractmethod
    def lag(self) -> dict[TopicPartition, int]:
        """Return the number of records that have not been processed yet in each partition."""

    @abstractmethod
    def _condition(self) -> Condition:
        """Return the facts from which the service's health is computed. Overrides must be
        thread-safe.
        """

    @abstractmethod
    async def _read(self, scope: Scope) -> None:
        """Read records from the started consumer and handle them until the service begins to shut
        down.
        """

    @abstractmethod
    def _begin_drain(self, timeout_s: float) -> None:
        """Stop reading new records, and set a time limit for finishing the records in progress.

        A later call may shorten the time limit.
        """

    @abstractmethod
    async def _drain(self, timeout_s: float) -> None:
        """Wait up to `timeout_s` for running record handlers to finish, and then cancel the
        rest.
        """

    def _begin(self) -> asyncio.AbstractEventLoop:
        if self._state != "new":
            raise Closed("a Service runs only once: create a new one to run again")
        self._state, self._loop = "starting", asyncio.get_running_loop()
        return self._loop

    async def _run(self, stop_signals: Iterable[Signals]) -> None:
        try:
            with _on_signals(stop_signals, self._signalled):
                await self._serve()
        finally:
            self._state = "stopped" if self._failure is None else "failed"
        if self._failure is not None:
            raise self._failure

    async def _serve(self) -> None:
        scope, dead_letters = Scope("minikafka-service", self._fail), self._processor.dead_letters
        async with AsyncExitStack() as shutdown:
            if dead_letters is not None:
                # Do not flush, because a record with an unacknowledged dead letter is not committed
                # anyway.
                shutdown.push_async_callback(dead_letters.producer.close, 0)
            # Closing the consumer commits the finished records.
            shutdown.push_async_callback(self._consumer.close)
            shutdown.push_async_callback(scope.close)
            shutdown.push_async_callback(self._drain, 0)
            shutdown.callback(self._stop)
            spawn_essential(scope, self._task_cancelled, self._watchdog.run(), "watchdog")
            spawn_essential(scope, self._task_cancelled, self._start_and_read(scope), "reader")
            await self._stopping.wait()
            await self._drain(self._drain_timeout_s)

    def _task_cancelled(self, name: str) -> None:
        if not self._stopping.is_set():
            text = f"the application has cancelled the service's task {name!r}"
            self._fail(name, ClientError(text))

    def _stop(self) -> None:
        if self._state == "running":
            self._state = "draining"
            self._begin_drain(self._drain_timeout_s)
        self._stopping.set()

    async def _start_and_read(self, scope: Scope) -> None:
        if self._processor.dead_letters is not None:
            await self._processor.dead_letters.producer.start()
            watching = self._processor.dead_letters.watch()
            spawn_essential(scope, self._task_cancelled, watching, "dead-letter topic")
        await self._consumer.start()
        if not self._stopping.is_set():
            self._state = "running"
            if self._started is not None:
                self._started.set_result(None)
            await self._read(scope)
        if not self._stopping.is_set():
            raise ClientError("the service's consumer has stopped reading: restart the service")

    def _signalled(self) -> None:
        if self._stopping.is_set():
            self._begin_drain(0)
        else:
            logger.info("the service is stopping, and will first finish the records in progress")
            self.stop()

    def _fail(self, task_name: str, failure: BaseException) -> None:
        if self._failure is None:
            self._failure = failure
            # In an `async with` block, the error is raised only when the block ends.
            if self._started is not None and self._started.done():
                logger.error(
                    "the service is stopping after an error: %s", failure, exc_info=failure
                )
        else:
            logger.error(
                "%s also failed while the service was stopping", task_name, exc_info=failure
            )
        self.stop()


class _SignalHandler:
    """A signal handler that runs a callback on the event loop, and can be chained.

    If the previously installed handler is of the same class, it is called too. Several services can
    thus react to the same signal. `loop.add_signal_handler` would keep only one handler.
    """

    def __init__(self, number: Signals, callback: Callable[[], None]) -> None:
        self.active = True
        self._callback = callback
        self._loop = asyncio.get_running_loop()
        self._pid = os.getpid()
        self.previous = signal.getsignal(number)
        signal.signal(number, self)

    def __call__(self, number: int, frame: object) -> None:
        # In a forked child, restore the previous handler so that `terminate()` still works.
        if os.getpid() != self._pid:
            signal.signal(number, self.previous or signal.SIG_DFL)
            signal.raise_signal(number)
            return
        if self.active:
            self._loop.call_soon_threadsafe(self._callback)
        if isinstance(self.previous, _SignalHandler):
            self.previous(number, frame)


@contextmanager
def _on_signals(numbers: Iterable[Signals], callback: Callable[[], None]) -> Iterator[None]:
    """Call `callback` on the event loop for each of these signals while the block runs.

    This does nothing outside the main thread, where Python cannot handle signals.
    """
    is_main = threading.current_thread() is threading.main_thread()
    handlers = {number: _SignalHandler(number, callback) for number in numbers if is_main}
    try:
        yield
    finally:
        for number, handler in handlers.items():
            handler.active = False
            while (
                isinstance(current := signal.getsignal(number), _SignalHandler)
                and not current.active
            ):
                signal.signal(number, current.previous or signal.SIG_DFL)
