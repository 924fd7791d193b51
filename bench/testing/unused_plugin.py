"""Measures the overhead of the installed package on a pytest run that uses none of its fixtures."""

import json
import subprocess
import sys
import tempfile
from pathlib import Path
from statistics import median

_ROUNDS = 100
# Each run is forked after `import pytest`. That keeps the runs so short that the speed of the
# machine hardly changes between them.
_TIMED_RUNS = """
import os, pytest, sys

def run_s(paths, *options):
    if not (pid := os.fork()):
        os.dup2(os.open(os.devnull, os.O_WRONLY), 1)
        sys.path += paths
        os._exit(pytest.main(["test_nothing.py", *options]))
    _, status, usage = os.wait4(pid, 0)
    assert status == 0
    return usage.ru_utime + usage.ru_stime

ours = [os.path.abspath("ours")]
rounds = range(int(sys.argv[1]))
print([[run_s([]), run_s(ours, "-pno:minikafka"), run_s(ours)] for _ in rounds])
"""


def measure(root: Path) -> tuple[float, float]:
    """Return the added CPU time in milliseconds, with the plugin enabled and with it disabled."""
    with tempfile.TemporaryDirectory() as project:
        Path(project, "test_nothing.py").write_text("def test_nothing(): pass")
        install = [sys.executable, "-m", "pip", "install", "-qq", "--target"]
        subprocess.run([*install, "theirs", "pytest"], cwd=project, check=True)
        subprocess.run([*install, "ours", "--no-deps", str(root)], cwd=project, check=True)
        command = [sys.executable, "-S", "-c", _TIMED_RUNS, str(_ROUNDS)]
        environment = {"PYTHONPATH": f"{project}/theirs"}
        rounds = json.loads(subprocess.check_output(command, cwd=project, env=environment))
    return (
        1000 * median(enabled - absent for absent, _, enabled in rounds),
        1000 * median(disabled - absent for absent, disabled, _ in rounds),
    )
