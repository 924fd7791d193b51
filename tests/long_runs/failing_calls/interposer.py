"""Builds `interposer.c`, and controls it in a node's process through shared memory."""

import ctypes
import mmap
import subprocess
from collections import Counter
from pathlib import Path

from long_runs.failing_calls.faults import Fault, Mode


class _Control(ctypes.Structure):
    _fields_ = (
        ("mode", ctypes.c_int64),
        ("error", ctypes.c_int64),
        ("occurrence", ctypes.c_int64),
        ("duration_ms", ctypes.c_int64),
        ("match_count", ctypes.c_int64),
        ("hit_count", ctypes.c_int64),
        ("end_ms", ctypes.c_int64),
        ("call", ctypes.c_char * 32),
        ("subject", ctypes.c_char * 256),
    )


def build(directory: Path) -> Path:
    """Compile the library into `directory`, and return its path."""
    source, library = Path(__file__).with_suffix(".c"), directory / "interposer.so"
    subprocess.run(["cc", "-O1", "-shared", "-fPIC", "-o", library, source, "-ldl"], check=True)
    return library


class Interposer:
    """The state of the library for the node in `directory`. It outlives the node's processes."""

    def __init__(self, directory: Path) -> None:
        self._calls = directory / "calls"
        self._calls.touch()
        self._recorded_count = 0
        (directory / "vmstat").write_text("nr_dirty_threshold 1000\n")
        with (directory / "control").open("w+b") as file:
            file.truncate(ctypes.sizeof(_Control))
            self._control = _Control.from_buffer(mmap.mmap(file.fileno(), 0))

    @property
    def hit_count(self) -> int:
        """The number of calls that the fault has affected."""
        return int(self._control.hit_count)

    def inject(self, fault: Fault) -> None:
        control = self._control
        control.call, control.subject = fault.call.encode(), fault.subject.encode()
        control.occurrence, control.duration_ms = fault.occurrence, fault.duration_ms
        control.error = fault.error_number
        control.mode = fault.mode  # The node is running, so this comes last.

    def record(self) -> None:
        """Record every call, instead of injecting a fault."""
        self._control.mode = Mode.RECORD

    def turn_off(self) -> None:
        self._control.mode = Mode.OFF

    def take_recorded(self) -> Counter[tuple[str, str]]:
        """Count the calls by name and subject that were recorded since this was last called."""
        lines = self._calls.read_text().split("\n")[self._recorded_count : -1]
        self._recorded_count += len(lines)
        return Counter((call, subject) for call, subject in map(str.split, lines))
