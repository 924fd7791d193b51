"""Notices when this process's own memory comes close to its limit.

A thread takes the samples, because the event loop can be blocked while a node loads its state, and
that is when the node grows fastest. The thread samples every 5 s, and up to 20 times a second just
below the threshold. It also reads the limit again every 10 s, because a container can be resized.
The budgets keep their size until a restart.

The control group's own figure would be useless, because the page cache fills any limit.

See docs/design/requests.md#the-memory-limit.
"""

from collections.abc import Callable
from contextlib import suppress
from math import inf
from threading import Lock, Thread
from typing import Final, NamedTuple

from minikafka.runtime.clock import real_time_s
from minikafka.runtime.process_usage import private_memory_bytes

_SHORT_SHARE: Final = 0.8
_RELIEVED_SHARE: Final = 0.7
_WARNING_INTERVAL_S: Final = 600.0
_GROWTH_BYTES_PER_S: Final = 200 << 20
"""The growth that the samples keep up with. Loading stored state is several times slower."""
_SHORTEST_WAIT_S: Final = 0.05
_LONGEST_WAIT_S: Final = 5.0
_LIMIT_INTERVAL_S: Final = 10.0


class MemoryUsage(NamedTuple):
    """A process's own memory, without the page cache, and the limit that applies to it."""

    used_bytes: int
    limit_bytes: int

    @property
    def is_short(self) -> bool:
        """Whether the operator should act. The log, the metrics and the doctor all ask this."""
        return self.used_bytes > _SHORT_SHARE * self.limit_bytes


class ShortageAlarm:
    """Decides when to take the next sample, and when to warn.

    A shortage causes one warning. Another needs a return to 70 % of the limit, and ten minutes.
    """

    def __init__(self) -> None:
        self._has_warned = False
        self._quiet_until_s = -inf

    def should_warn(self, usage: MemoryUsage, now_s: float) -> bool:
        if usage.used_bytes <= _RELIEVED_SHARE * usage.limit_bytes:
            self._has_warned = False
        if not usage.is_short or self._has_warned or now_s < self._quiet_until_s:
            return False
        self._has_warned, self._quiet_until_s = True, now_s + _WARNING_INTERVAL_S
        return True

    def wait_s(self, usage: MemoryUsage) -> float:
        """Return the time until the next sample, which is long while a warning is far away."""
        if self._has_warned or usage.is_short:
            return _LONGEST_WAIT_S
        left_bytes = _SHORT_SHARE * usage.limit_bytes - usage.used_bytes
        return min(max(left_bytes / _GROWTH_BYTES_PER_S, _SHORTEST_WAIT_S), _LONGEST_WAIT_S)


class MemoryWatch:
    """A context manager whose thread calls `warn` when memory becomes short.

    The thread also calls `find_limit` regularly, because a running container can be resized.
    """

    def __init__(
        self,
        limit_bytes: int,
        find_limit: Callable[[], int | None],
        warn: Callable[[MemoryUsage], None],
    ) -> None:
        self._limit_bytes = limit_bytes
        self._find_limit = find_limit
        self._warn = warn
        self._running = Lock()  # Waiting for a lock costs an idle node less than for an `Event`.

    def usage(self) -> MemoryUsage | None:
        """Return the usage now, or None if it cannot be read. Any thread may call this."""
        used_bytes = private_memory_bytes()
        return None if used_bytes is None else MemoryUsage(used_bytes, self._limit_bytes)

    def __enter__(self) -> MemoryWatch:
        self._running.acquire()
        with suppress(RuntimeError):  # A node at its limit of threads can serve without warnings.
            Thread(target=self._run, name="minikafka-memory", daemon=True).start()
        return self

    def __exit__(self, *_: object) -> None:
        self._running.release()  # The thread is not joined, because its log output may be blocked.

    def _run(self) -> None:
        alarm, wait_s, limit_read_s = ShortageAlarm(), 0.0, real_time_s()
        while not self._running.acquire(timeout=wait_s):
            if (usage := self.usage()) is None:  # The process has no free file descriptor.
                wait_s = _LONGEST_WAIT_S
                continue
            if (now_s := real_time_s()) >= limit_read_s + _LIMIT_INTERVAL_S:
                self._limit_bytes, limit_read_s = self._find_limit() or self._limit_bytes, now_s
                usage = usage._replace(limit_bytes=self._limit_bytes)
            if alarm.should_warn(usage, now_s):
                self._warn(usage)
            wait_s = alarm.wait_s(usage)
