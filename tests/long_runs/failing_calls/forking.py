"""Forks nodes from a process that has the interposer and the broker's code loaded.

Imports would otherwise take most of a trial's time. A forked node runs the `main` function of
`minikafka-broker`.
"""

import ctypes
import multiprocessing
import os
import sys
from contextlib import suppress
from pathlib import Path
from pkgutil import walk_packages

from harness.brokers.broker import PROJECT, RunningBroker

import minikafka.server
from minikafka.server.node.main import main

_CONTEXT = multiprocessing.get_context("forkserver")


def prepare(library: Path, checkout: Path) -> None:
    """Make forked nodes load the compiled interposer `library`, and run the code in `checkout`."""
    for name in [name for name in os.environ if name.startswith("KAFKA_")]:
        del os.environ[name]  # A node would read it as a setting.
    os.environ["LD_PRELOAD"] = str(library)
    os.environ["PYTHONPATH"] = os.pathsep.join(map(str, (checkout, PROJECT / "tests")))
    os.environ["PYTHONSAFEPATH"] = "1"
    modules = walk_packages(minikafka.server.__path__, "minikafka.server.")
    _CONTEXT.set_forkserver_preload([__name__, "uvloop", *(each.name for each in modules)])


class ForkedNode:
    """A node's process, with the methods of `subprocess.Popen` that a trial needs."""

    def __init__(self, broker: RunningBroker) -> None:
        files = (broker.directory, broker.properties_file, broker.output_file)
        self._process = _CONTEXT.Process(target=_run, args=files)
        self._process.start()

    def poll(self) -> int | None:
        return self._process.exitcode

    def send_signal(self, number: int, /) -> None:
        if self.poll() is None and self._process.pid is not None:
            with suppress(ProcessLookupError):
                os.kill(self._process.pid, number)


def _run(directory: Path, properties: Path, output: Path) -> None:
    with output.open("ab") as file:
        os.dup2(file.fileno(), sys.stdout.fileno())
        os.dup2(file.fileno(), sys.stderr.fileno())
    ctypes.CDLL(None).attach_interposer(os.fsencode(directory))
    sys.exit(main([str(properties)]))
