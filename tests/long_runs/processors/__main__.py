"""Run the tests of the runtime, the records and the consumer on i386, and move a data
directory between this processor and another. The exit status is 1 if anything fails.

A broker on emulated arm64 must recover and continue a data directory from x86-64. `make processors`
takes 5 minutes, and `ARGS='--broker s390x'` selects another processor. It needs Debian on x86-64,
and downloads Debian's Pythons into `~/.cache/minikafka-processors`.
"""

import argparse
import os
import subprocess
import sys
from contextlib import closing
from pathlib import Path
from tempfile import TemporaryDirectory

from harness.brokers.broker import PROJECT, RunningBroker

from long_runs.failing_calls.client import Client
from long_runs.failing_calls.node import Node, Process
from long_runs.failing_calls.script import Script
from long_runs.processors.foreign_python import QEMU_NAMES, add_wheels, install

_TESTS = (
    "tests/unit/runtime",
    "tests/unit/records",
    "tests/unit/client/test_client_fetcher.py",
    "tests/unit/client/test_client_membership.py",
    "tests/unit/client/test_share_batches.py",
    "tests/simulation/sdk/consumer",
    "tests/platforms/test_large_offsets.py",
)
_WITHOUT_BUILDS = ("tests/unit/runtime/test_stalls.py", "tests/unit/runtime/test_web_server.py")
"""These need uvloop or cffi, which have no build for Python 3.15 on i386."""
_EMULATED_PATIENCE_S = 600


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--broker", choices=QEMU_NAMES, default="arm64", help="its processor")
    parser.add_argument("--only", choices=("tests", "broker"), help="run only this part")
    options = parser.parse_args()
    if options.only != "tests":
        python = install(options.broker)
        if options.broker == "arm64":  # Its users get these wheels.
            add_wheels(python, "aarch64", "cramjam", "crc32c", "msgpack", "uvloop")
        _move_directory(python)
        sys.stdout.write(f"A data directory has moved to {options.broker} and back.\n")
        sys.stdout.flush()
    return 0 if options.only == "broker" else _run_tests()


def _move_directory(python: Path) -> None:
    """Run the script of `make failing-calls` without faults, and change the processor on the way.

    The foreign node recovers the logs after a kill, checks them, and appends to each. A native
    node then checks everything again.
    """
    step = ""

    def launch(broker: RunningBroker) -> Process:
        broker.python = str(python) if step == "recover" else sys.executable
        broker.spawn()
        process, broker.process = broker.process, None
        assert process is not None
        return process

    with (
        TemporaryDirectory() as directory,
        closing(Node(Path(directory), launch, _EMULATED_PATIENCE_S)) as node,
        closing(Client(node)) as client,
    ):
        steps = Script(node, client).steps
        try:
            for step in steps:
                steps[step]()
            assert not node.complaints()
        except Exception as error:
            error.add_note(node.broker.output_tail())
            raise


def _run_tests() -> int:
    python = install("i386", "aiohttp")
    add_wheels(python, "i686", "cramjam", "pytest", "pytest-asyncio")
    options = ["--quiet", "--timeout=600", "-p", "no:cacheprovider", "-m", "not slow"]
    options += [f"--ignore={path}" for path in _WITHOUT_BUILDS]
    command = [str(python), "-m", "pytest", *options, *_TESTS]
    done = subprocess.run(command, cwd=PROJECT, env=os.environ | {"PYTHONHASHSEED": "0"})
    return 1 if done.returncode else 0


if __name__ == "__main__":
    sys.exit(main())
