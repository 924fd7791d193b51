"""Tests the stopwatch that the experiments and the benchmarks share."""

import math
import subprocess
import sys

import pytest

from minikafka.experiments.lab.meters import Stopwatch, Usage

_BUSY_FOR_EACH_LINE = """
import sys, time
print(flush=True)
for _ in sys.stdin:
    until = time.process_time() + 0.1
    while time.process_time() < until:
        pass
    print(flush=True)
"""


@pytest.mark.skipif(sys.platform != "linux", reason="other processes are measured on Linux only")
def test_stopwatch_charges_a_child_process_as_the_broker() -> None:
    command = [sys.executable, "-c", _BUSY_FOR_EACH_LINE]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as child:
        assert child.stdin is not None
        assert child.stdout is not None
        child.stdout.readline()
        watch = Stopwatch([child.pid])
        child.stdin.write(b"\n")
        child.stdin.flush()
        child.stdout.readline()
        usage = watch.read()
    assert usage.client_cpu_s < 0.1 <= usage.broker_cpu_s
    assert usage.compiling_s == 0


def test_broker_figures_are_nan_without_process_ids() -> None:
    usage = Stopwatch().read()
    assert usage.client_cpu_s >= 0
    assert all(map(math.isnan, (usage.broker_cpu_s, usage.compiling_s, usage.other_cores)))


@pytest.mark.parametrize(("machine_cpu_s", "cores"), [(4.0, 0.5), (2.9, 0.0)])
def test_other_cores_exclude_the_client_and_the_brokers(machine_cpu_s: float, cores: float) -> None:
    usage = Usage(elapsed_s=2.0, client_cpu_s=1.0, broker_cpu_s=2.0, machine_cpu_s=machine_cpu_s)
    assert usage.other_cores == cores
