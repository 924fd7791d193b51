"""Keeps the processors of a virtual machine from sleeping during a benchmark.

An idle virtual processor is returned to the hypervisor. Waking it costs about 30 µs of CPU, many
times the cost of a message, and that time is charged to the sending or waiting process. It would
dominate any benchmark in which a client and a broker wait for each other, especially with a fast
broker. A busy loop at the lowest priority (SCHED_IDLE) keeps each processor awake, and yields
immediately to any other process. On physical hardware it has almost no effect.
"""

import os
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager

from minikafka.runtime.interpreter import python_command

_SPIN = """
import os, sys
os.sched_setaffinity(0, {int(sys.argv[1])})
os.sched_setscheduler(0, os.SCHED_IDLE, os.sched_param(0))
parent = os.getppid()
while os.getppid() == parent:
    for _ in range(1_000_000):
        pass
"""


@contextmanager
def machine_awake() -> Iterator[None]:
    """Keep all processors awake during the block. This has an effect on Linux only."""
    spinning = []
    if hasattr(os, "SCHED_IDLE"):
        command = python_command("-S", "-c", _SPIN)
        spinning = [
            subprocess.Popen([*command, str(processor)]) for processor in os.sched_getaffinity(0)
        ]
    try:
        yield
    finally:
        for process in spinning:
            process.kill()
            process.wait()
