"""A child process imports the same minikafka as its parent."""

import os
import site
import subprocess
import sys
from pathlib import Path

import pytest

import minikafka
from minikafka.runtime.interpreter import python_command, python_environment


@pytest.fixture
def place(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Pretend that minikafka was imported from the end of `sys.path`, as in a shiv archive."""
    (tmp_path / "minikafka").mkdir()
    (tmp_path / "minikafka/__init__.py").write_text("print('the same')")
    monkeypatch.setattr(minikafka, "__path__", [str(tmp_path / "minikafka")])
    monkeypatch.setattr(sys, "path", [*sys.path, str(tmp_path)])
    return tmp_path


@pytest.mark.usefixtures("place")
def test_child_finds_a_package_that_is_not_installed() -> None:
    command = python_command("-S", "-c", "import minikafka")
    assert subprocess.check_output(command, env=python_environment(), text=True) == "the same\n"


def test_installed_packages_do_not_precede_the_standard_library(
    place: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(site, "getsitepackages", lambda: [str(place)])
    assert python_environment() == os.environ
