"""Simulates a node's watchdog thread with events that run even while its event loop is blocked."""

from collections.abc import Callable, Sequence

from minikafka.runtime.disk.calls import DiskCall
from minikafka.runtime.stalls import SAMPLE_INTERVAL_S, Sample
from minikafka.runtime.watchdog import Observer
from minikafka.sim.disk_stalls import DiskStalls
from minikafka.sim.process import Process


class SimWatchdog:
    """The `Watchdog` of a simulated process. To save time, it samples only while a call hangs."""

    def __init__(self, process: Process, stalls: DiskStalls) -> None:
        self._process = process
        self._loop = process.loop
        self._stalls = stalls
        self._observe: Observer | None = None
        self._hanging: dict[DiskCall, float] = {}
        self._suspects: Sequence[str] = ()
        stalls.on_hang = self._add

    def start(self, observe: Observer) -> None:
        self._observe = observe

    def report(self, log: Callable[[], None]) -> None:
        log()

    def close(self) -> None:
        self._observe = None

    def _add(self, call: DiskCall, until_s: float) -> None:
        if not self._hanging:
            self._loop.at(self._loop.now + SAMPLE_INTERVAL_S, self._take_sample)
        self._hanging[call] = until_s

    def _take_sample(self) -> None:
        process, now_s = self._process, self._loop.now
        if process.dead:
            return
        is_blocked = process.busy_until > now_s
        if process.stops <= is_blocked:  # Any further stop is a pause, which stops all threads.
            self._hanging = {call: end_s for call, end_s in self._hanging.items() if end_s > now_s}
            if self._observe is not None:
                self._suspects = process.context.copy().run(self._observe, self._sample(now_s))
        if self._hanging:
            self._loop.at(now_s + SAMPLE_INTERVAL_S, self._take_sample)

    def _sample(self, now_s: float) -> Sample:
        on_loop = next((call for call in self._hanging if call.operation == "append"), None)
        return Sample(
            now_s,
            SAMPLE_INTERVAL_S,
            calls=[call for call in self._hanging if call is not on_loop],
            loop_location=None if on_loop is None else "SimFile.append",
            loop_call=on_loop,
            working=[each for each in self._suspects if self._stalls.end_s("flush", each) <= now_s],
        )
