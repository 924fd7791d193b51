"""Repeats pytest with eight xdist workers to find port clashes and leftovers, even after SIGKILL.

PYTHONPATH=tests python -m long_runs.kit.parallel_runs [RUNS]
"""

import os
import signal
import sys
import tempfile
import time
from pathlib import Path

from harness.waiting import wait_until
from testing.projects import Project

WORKERS = 8
SUITE = """
import os, pathlib, socket, struct, time

def test_has_a_broker_of_its_own(kafka, worker_id):
    kafka.faults.kill(1).end()
    host, port = kafka.bootstrap.split(":")
    with socket.create_connection((host, int(port))) as connection:
        connection.sendall(struct.pack(">ihhih3s", 13, 18, 0, 1, 3, worker_id.encode()))
        assert connection.recv(1 << 16)
        pathlib.Path(worker_id + ".ready").touch()
        while not os.path.exists("go"):
            time.sleep(0.02)
        assert kafka.clients() == [worker_id]
"""


def run_once(project: Project, number: int) -> str:
    """Run pytest once. Three runs in ten are killed: pytest only, with its workers, or early."""
    ending = {3: "pytest killed", 6: "all killed", 9: "killed early"}.get(number % 10, "passed")
    go = project.directory / "go"
    command = project.pytest("-p", "xdist.plugin", f"-n{WORKERS}", "--dist=each", "test_it.py")
    with project.start(*command) as run:
        try:
            if ending == "killed early":
                wait_until(lambda: list(project.temporary.glob("minikafka*/cluster*")))
            else:
                wait_until(lambda: len(list(project.directory.glob("*.ready"))) == WORKERS)
            if ending != "passed":
                (os.kill if ending == "pytest killed" else os.killpg)(run.pid, signal.SIGKILL)
        finally:
            go.touch()
        output = run.communicate()[0]
    assert ending != "passed" or f"{WORKERS} passed" in output, output
    wait_until(lambda: not project.leftovers())
    for path in (go, *project.directory.glob("*.ready")):
        path.unlink()
    return ending


def main(runs: int = 100) -> None:
    with tempfile.TemporaryDirectory() as directory:
        project = Project(Path(directory))
        project.write("test_it.py", SUITE)
        for number in range(1, runs + 1):
            began = time.monotonic()
            ending = run_once(project, number)
            sys.stdout.write(
                f"{number}: {ending}, nothing left, {time.monotonic() - began:.1f} s\n"
            )


if __name__ == "__main__":
    main(*map(int, sys.argv[1:]))
