"""Measures elapsed time, CPU time and memory, for the experiments and the benchmarks.

Other processes can be measured on Linux only. On other systems, their process ids are unknown, so
callers pass an empty list of ids and the measured value is NaN.
"""

import asyncio
import math
import mmap
import os
import platform
import sys
import time
from collections.abc import Sequence
from pathlib import Path
from typing import Final, NamedTuple

_HAS_PROC: Final = sys.platform == "linux"
_CPUCLOCK_SCHED: Final = 2
_BUSY_CORES: Final = 0.3
_PAUSE_S: Final = 0.5
# These are indexes into the fields that follow the command name in /proc/PID/stat.
_PARENT, _MINOR_FAULTS, _USER_TICKS, _SYSTEM_TICKS = 1, 7, 11, 12


def now_s() -> float:
    """Return the time of a monotonic clock that the simulation does not replace."""
    return time.perf_counter()  # noqa: TID251  # It measures real time.


def child_pids(parent: int) -> list[int]:
    """Return the sorted ids of a process's children."""
    found = []
    for process in Path("/proc").glob("[0-9]*"):
        try:
            _, fields = _read_stat(process)
        except OSError:
            continue  # The process has exited, or is hidden from this user.
        if int(fields[_PARENT]) == parent:
            found.append(int(process.name))
    return sorted(found)


def cpu_s(pids: Sequence[int]) -> float:
    """Return the total user and system CPU seconds of the given processes, or NaN if `pids` is
    empty.
    """
    if sys.platform != "linux":
        return math.nan
    # These are the clock ids that clock_getcpuclockid(3) returns. /proc counts in ticks of 10 ms,
    # which is too coarse for short runs.
    clocks = [~pid << 3 | _CPUCLOCK_SCHED for pid in pids]
    return sum(map(time.clock_gettime, clocks)) if pids else math.nan


def resident_mb(pids: Sequence[int]) -> float:
    """Return the total resident memory of the given processes in MB, or NaN if `pids` is empty."""
    pages = sum(int(Path(f"/proc/{pid}/statm").read_bytes().split()[1]) for pid in pids)
    return pages * mmap.PAGESIZE / 1e6 if pids else math.nan


def peak_resident_mb(pids: Sequence[int]) -> float:
    """Return the sum of the processes' highest resident memory in MB, or NaN if `pids` is empty."""
    statuses = (Path(f"/proc/{pid}/status").read_bytes() for pid in pids)
    peaks_kib = [int(each.partition(b"VmHWM:")[2].split()[0]) for each in statuses]
    return sum(peaks_kib) * 1024 / 1e6 if pids else math.nan


class Usage(NamedTuple):
    """The resources used during a measurement, by this process (the client) and by the brokers."""

    elapsed_s: float
    client_cpu_s: float
    broker_cpu_s: float
    broker_user_s: float = math.nan
    """The part of `broker_cpu_s` that was spent in user mode, with a resolution of 10 ms."""
    compiling_s: float = math.nan
    """The part of `broker_cpu_s` that a JVM spent on JIT compilation."""
    page_faults: float = math.nan
    """The brokers' minor page faults. A high count shows memory being allocated repeatedly."""
    machine_cpu_s: float = math.nan
    """The CPU time of all processes on the machine."""

    @property
    def other_cores(self) -> float:
        """The average number of cores used by processes other than the client and the brokers."""
        return max(self.machine_cpu_s - self.client_cpu_s - self.broker_cpu_s, 0.0) / self.elapsed_s

    def per_volume(self, size_bytes: int) -> dict[str, float]:
        """Return the throughput in MB/s, and the client's and the brokers' CPU seconds per GB.

        `size_bytes` is the amount of data that was transferred. MB and GB are 10^6 and 10^9 bytes.
        """
        return {
            "mb_s": size_bytes / 1e6 / self.elapsed_s,
            "client_cpu": self.client_cpu_s * 1e9 / size_bytes,
            "broker_cpu": self.broker_cpu_s * 1e9 / size_bytes,
        }


class Stopwatch:
    """A meter for the elapsed time and the CPU usage of this process and of the broker processes.

    The measurement starts when the meter is created.
    """

    def __init__(self, broker_pids: Sequence[int] = ()) -> None:
        self._pids = broker_pids
        # Listing a JVM's threads takes milliseconds. The slowest readings are therefore taken
        # first here and last in `read`, so that the clocks do not include them.
        self._compiling_s = sum(map(_compiling_s, broker_pids))
        self._user_s, self._page_faults, self._machine_cpu_s = _read_counters(broker_pids)
        self._broker_cpu_s = cpu_s(broker_pids)
        self._client_cpu_s = time.process_time()  # noqa: TID251  # It measures real time.
        self._started_s = now_s()

    def read(self) -> Usage:
        elapsed_s = now_s() - self._started_s
        client_cpu_s = time.process_time() - self._client_cpu_s  # noqa: TID251  # It measures real time.
        broker_cpu_s = cpu_s(self._pids) - self._broker_cpu_s
        user_s, page_faults, machine_cpu_s = _read_counters(self._pids)
        # The total can decrease, because a JVM stops compiler threads that it no longer needs.
        compiling_s = max(0.0, sum(map(_compiling_s, self._pids)) - self._compiling_s)
        return Usage(
            elapsed_s,
            client_cpu_s,
            broker_cpu_s,
            broker_user_s=user_s - self._user_s,
            compiling_s=compiling_s if self._pids else math.nan,
            page_faults=page_faults - self._page_faults,
            machine_cpu_s=machine_cpu_s - self._machine_cpu_s,
        )


class OtherLoad:
    """Measures the CPU use of all processes except this process and its exited children."""

    def __init__(self) -> None:
        self._started_s = now_s()
        self._before_s = _others_cpu_s() if _HAS_PROC else None

    def cores(self) -> float | None:
        """Return the average number of cores that other programs have used since this meter was
        created.

        Return None on systems other than Linux.
        """
        if self._before_s is None:
            return None
        return round(max(0.0, _others_cpu_s() - self._before_s) / (now_s() - self._started_s), 2)


class OtherLoadInPauses:
    """Measures the CPU use of other programs in the pauses between loads on an existing cluster.

    That cluster's brokers may run on this machine, for example in containers. Under load, they
    could not be told apart from other programs.
    """

    def __init__(self) -> None:
        self._samples: list[float] = []

    async def pause(self) -> None:
        """Wait for half a second, and measure the load meanwhile."""
        other_load = OtherLoad()
        await asyncio.sleep(_PAUSE_S)
        if (cores := other_load.cores()) is not None:
            self._samples.append(cores)

    def cores(self) -> float | None:
        """Return the average of all pauses, or None on systems other than Linux."""
        return round(sum(self._samples) / len(self._samples), 2) if self._samples else None


def is_busy(other_load_cores: float | None) -> bool:
    """Return whether other programs used enough CPU to disturb real-time measurements."""
    return other_load_cores is not None and other_load_cores >= _BUSY_CORES


def cpu_model() -> str:
    """Return the name of the processor, or its architecture if the name is unknown."""
    lines = Path("/proc/cpuinfo").read_text().splitlines() if _HAS_PROC else []
    models = (line.partition(":")[2].strip() for line in lines if line.startswith("model name"))
    return next(models, platform.machine())


def describe_machine() -> str:
    """Return one line with the processor, core count, operating system and Python version."""
    return (
        f"{cpu_model()}, {os.cpu_count()} cores, {platform.system()}, "
        f"Python {platform.python_version()}"
    )


def _read_stat(directory: Path) -> tuple[bytes, list[bytes]]:
    """Split the `stat` file of a process or thread into its command name and the later fields."""
    # The command name is in parentheses and may contain any character.
    name, _, fields = (directory / "stat").read_bytes().rpartition(b")")
    return name, fields.split()


def _read_counters(pids: Sequence[int]) -> tuple[float, float, float]:
    """Return the user CPU time and the minor page faults of the given processes, and the CPU time
    of the whole machine. All three are NaN if `pids` is empty.
    """
    if not pids:
        return math.nan, math.nan, math.nan
    stats = [_read_stat(Path(f"/proc/{pid}"))[1] for pid in pids]
    user_s = _seconds(sum(int(fields[_USER_TICKS]) for fields in stats))
    return user_s, sum(int(fields[_MINOR_FAULTS]) for fields in stats), _machine_cpu_s()


def _compiling_s(pid: int) -> float:
    """Return the CPU time of a JVM's JIT compiler threads, or 0 if the process is not a JVM."""
    ticks = 0
    for thread in Path(f"/proc/{pid}/task").iterdir():
        try:
            name, fields = _read_stat(thread)
        except FileNotFoundError, ProcessLookupError:
            continue  # The thread has just exited.
        if b"CompilerThre" in name:  # Linux truncates "C2 CompilerThread0" to 15 characters.
            ticks += int(fields[_USER_TICKS]) + int(fields[_SYSTEM_TICKS])
    return _seconds(ticks)


def _machine_cpu_s() -> float:
    ticks = map(int, Path("/proc/stat").read_bytes().split()[1:9])
    user, nice, system, _idle, _iowait, irq, softirq, steal = ticks
    return _seconds(user + nice + system + irq + softirq + steal)


def _others_cpu_s() -> float:
    return _machine_cpu_s() - sum(os.times()[:4])


def _seconds(ticks: int) -> float:
    if sys.platform != "linux":
        return math.nan
    return ticks / os.sysconf("SC_CLK_TCK")
