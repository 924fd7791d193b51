"""Tests which commands of the Makefile get `ARGS`."""

import os
import subprocess
import sys

import pytest
from harness.project_files import ROOT

pytestmark = pytest.mark.skipif(sys.platform == "win32", reason="the Makefile needs a POSIX system")


def commands(*words, **variables):
    """Return the commands that make would run."""
    environment = {"PATH": os.environ["PATH"], **variables}
    command = ["make", "--dry-run", *words]
    output = subprocess.check_output(command, cwd=ROOT, env=environment, text=True)
    return output.replace("\\\n", "").splitlines()


@pytest.mark.parametrize("target", ["test", "interop", "browser", "soak", "bench"])
def test_only_the_command_line_gives_arguments(target):
    assert sum(line.endswith(" --given") for line in commands(target, "ARGS=--given")) == 1
    assert commands(target, ARGS="--given") == commands(target)


def test_a_prerequisite_gets_no_arguments():
    prerequisites = commands("browser", "foreign")
    given = commands("console", "ARGS=--given")
    assert given[: len(prerequisites)] == prerequisites
    assert given[len(prerequisites)].endswith("scenes.py --given")
