"""Installs minikafka on PyPy, and tests brokers that run there.

    PYTHONPATH=tests python -m long_runs.pypy [--minutes 20] [STEP ...]

The interpreter is the variable PYPY, or else `pypy3` on PATH. The tests and their clients stay on
the Python that runs this program. The environment for PyPy is created in .venv/pypy.
"""

import argparse
import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

from harness.brokers.broker import PROJECT

from long_runs.pypy.soak import soak

STEPS = ("features", "clients", "kills", "soak")
ENVIRONMENT = PROJECT / ".venv/pypy"
HOW_TO_GET = """\
Install PyPy 3.11 for Linux: download it from https://pypy.org/download.html, or run
`apt install pypy3 pypy3-venv` on Debian 13. Then put pypy3 on PATH, or run
`make pypy PYPY=/path/to/pypy3`."""

# These files contain the tests of tests/cluster that depend most on the operating system.
FEATURES = (
    "tests/long_runs/pypy/checks.py",
    "tests/cluster/coordinators/test_compacted_coordinators.py",
    "tests/cluster/log/test_directory_locks.py",
    "tests/cluster/log/test_disk_full.py",
    "tests/cluster/node/test_metrics.py",
    "tests/cluster/log/test_reading_compacted_logs.py",
    "tests/cluster/log/test_restart.py",
    "tests/cluster/security/test_security_administration.py",
    "tests/cluster/security/test_tls_cluster.py",
    "tests/cluster/wire/test_wide_requests.py",
    "tests/cluster/wire/test_wire_bad_input.py",
    "tests/cluster/wire/test_wire_fetch.py",
    "tests/cluster/wire/test_wire_produce_validation.py",
)
# These tests let the broker grow by about 10 MB. PyPy's compiler and collector alone use more.
ONLY_ON_CPYTHON = (
    "a_thousand_bad_frames",
    "five_thousand_bad_requests",
    "idle_connections_use_little_memory",
    "never_reads_responses_uses_little_memory",
)
CLIENTS = (
    "tests/cluster/coordinators/test_groups_python_clients.py",
    "tests/cluster/wire/test_python_clients.py",
    "tests/interop/test_codecs.py",
    "tests/interop/test_compacted_logs_in_every_client.py",
    "tests/interop/test_compaction.py",
    "tests/interop/test_consumer_protocol_groups.py",
    "tests/interop/test_members_in_a_cluster.py",
    "tests/interop/test_members_of_every_client.py",
    "tests/interop/test_sasl.py",
    "tests/interop/test_secured_clients.py",
    "tests/interop/test_stdlib_groups.py",
    "tests/interop/test_stdlib_lines.py",
    "tests/interop/test_tls.py",
    "tests/interop/test_transactions_of_every_client.py",
)


def say(text: str) -> None:
    sys.stdout.write(text + "\n")
    sys.stdout.flush()


def find_pypy() -> str:
    name = os.environ.get("PYPY") or "pypy3"
    if (path := shutil.which(name)) is None:
        sys.exit(f"{name} was not found.\n{HOW_TO_GET}")
    test = "import sys; sys.exit(sys.implementation.name != 'pypy' or sys.version_info < (3, 11))"
    if subprocess.call([path, "-c", test]):
        sys.exit(f"{path} is not PyPy 3.11 or later.\n{HOW_TO_GET}")
    return path


def install(pypy: str) -> Path:
    """Install the project as the manual says, without a compiler, and return the new Python."""
    python = ENVIRONMENT / "bin/python"
    pip = [str(python), "-m", "pip", "install", "--quiet", "--disable-pip-version-check"]
    no_compiler = os.environ | {"CC": "false", "CARGO": "false"}
    for command in (
        [pypy, "-m", "venv", "--clear", str(ENVIRONMENT)],
        [*pip, "."],
        [*pip, ".[security]"],
    ):
        if subprocess.call(command, cwd=PROJECT, env=no_compiler):
            sys.exit(f"minikafka could not be installed: `{' '.join(command)}` failed")
    return python


def passes(step: str, minutes: float) -> bool:
    if step == "soak":
        with tempfile.TemporaryDirectory() as directory:
            problems = soak(Path(directory), minutes, say)
        for problem in problems:
            say(problem)
        return not problems
    if step == "kills":
        return subprocess.call(["make", "cluster-kills"], cwd=PROJECT) == 0
    pytest = [sys.executable, "-m", "pytest", "--quiet", "--timeout=900", "-n", "2"]
    files = FEATURES if step == "features" else CLIENTS
    selection = ["-k", f"not ({' or '.join(ONLY_ON_CPYTHON)})", *files]
    return subprocess.call([*pytest, "--dist", "loadfile", *selection], cwd=PROJECT) == 0


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m long_runs.pypy", description=__doc__)
    parser.add_argument("steps", nargs="*", metavar="STEP", help=f"any of {', '.join(STEPS)}")
    parser.add_argument("--minutes", type=float, default=20, help="the duration of the soak")
    options = parser.parse_args()
    if unknown := set(options.steps) - set(STEPS):
        parser.error(f"unknown step {min(unknown)}; choose from {', '.join(STEPS)}")
    os.environ["MINIKAFKA_BROKER_PYTHON"] = str(install(find_pypy()))
    failed = []
    for step in options.steps or STEPS:
        say(f"--- {step}")
        if not passes(step, options.minutes):
            failed.append(step)
    say(f"These steps failed: {', '.join(failed)}" if failed else "All steps passed.")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
