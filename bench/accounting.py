"""What a process has cost so far, from /proc: CPU time of all its threads, resident memory."""

import os
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import NamedTuple

_TICKS_PER_S = os.sysconf("SC_CLK_TCK")
_PAGE_BYTES = os.sysconf("SC_PAGE_SIZE")


class Cpu(NamedTuple):
    """CPU seconds since the process was started, live and ended threads together."""

    user_s: float
    system_s: float

    @property
    def total_s(self) -> float:
        return self.user_s + self.system_s

    def since(self, earlier: "Cpu") -> "Cpu":
        return Cpu(self.user_s - earlier.user_s, self.system_s - earlier.system_s)


def cpu(pid: int) -> Cpu:
    """User and system time of a process. The sum is exact, the split counted in ticks of 10 ms."""
    # The command name is in parentheses and may hold anything, so fields count from the last one.
    fields = Path(f"/proc/{pid}/stat").read_bytes().rpartition(b")")[2].split()
    user_s = int(fields[11]) / _TICKS_PER_S
    clock = ~pid << 3 | 2  # what clock_getcpuclockid(3) returns, which Python does not offer
    return Cpu(user_s, time.clock_gettime(clock) - user_s)


def compiling_s(pid: int) -> float:
    """CPU seconds of the threads in which a JVM compiles; 0 for any other process.

    A JVM on many cores ends compiler threads that it no longer needs, so this may also fall.
    """
    ticks = 0
    for thread in Path(f"/proc/{pid}/task").iterdir():
        try:
            name, _, rest = (thread / "stat").read_bytes().rpartition(b")")
        except (FileNotFoundError, ProcessLookupError):
            continue  # It has just ended.
        if b"CompilerThre" in name:  # "C2 CompilerThread0", cut to 15 characters
            ticks += sum(map(int, rest.split()[11:13]))
    return ticks / _TICKS_PER_S


@dataclass
class Spent:
    """CPU seconds of some processes together, and how many of them a JVM's compiler took."""

    total_s: float = 0.0
    compiling_s: float = 0.0
    elapsed_s: float = 0.0


@contextmanager
def spending(pids: Sequence[int]) -> Iterator[Spent]:
    """Measure what the processes spend during the body; the result is filled in at its end."""
    spent = Spent()
    # The clocks are read closest to the body: going through a JVM's threads takes milliseconds.
    compiling_before_s = sum(map(compiling_s, pids))
    before_s, started = sum(cpu(pid).total_s for pid in pids), time.perf_counter()
    yield spent
    spent.total_s = sum(cpu(pid).total_s for pid in pids) - before_s
    spent.elapsed_s = time.perf_counter() - started
    spent.compiling_s = max(0.0, sum(map(compiling_s, pids)) - compiling_before_s)


def page_faults(pid: int) -> int:
    """Pages mapped on first touch: memory taken from the system again and again shows here."""
    return int(Path(f"/proc/{pid}/stat").read_bytes().rpartition(b")")[2].split()[7])


def resident_bytes(pid: int) -> int:
    return int(Path(f"/proc/{pid}/statm").read_bytes().split()[1]) * _PAGE_BYTES


def machine_busy_s() -> float:
    """CPU seconds that anything on this machine has used, to tell how quiet a round was."""
    first = Path("/proc/stat").read_text().split("\n", 1)[0].split()[1:]
    user, nice, system, _idle, _iowait, irq, softirq, steal = map(int, first[:8])
    return (user + nice + system + irq + softirq + steal) / _TICKS_PER_S
