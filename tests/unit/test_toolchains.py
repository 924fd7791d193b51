"""Tests that an older Python, Java, Maven, Go or Node.js is named instead of being used."""

import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
from harness.project_files import ROOT
from harness.third_party.toolchains import GO, JAVA, JAVAC, MAVEN, NODE

pytestmark = pytest.mark.skipif(sys.platform == "win32", reason="the programs are shell scripts")

OLD_PYTHON = '[ "$1" = -V ] && echo Python 3.11.2'
"""Like an older Python, this fails every check of its version."""


def add_program(path: Path, script: str) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(f"#!/bin/sh\n{script}\n")
    path.chmod(0o755)


@pytest.mark.parametrize(
    ("toolchain", "output", "older", "required"),
    [
        (JAVA, 'Picked up JAVA_TOOL_OPTIONS: -Xmx99m\nopenjdk version "{}"', "17.0.9", "25"),
        (JAVAC, "javac {}", "1.8.0", "25.0.3"),
        (MAVEN, "Apache Maven {} (4234abdc)\nJava version: 25.0.3", "3.9.11", "3.10.0"),
        (GO, "go version go{} linux/amd64", "1.9.7", "1.27"),
        (NODE, "v{}", "20.19.0", "26.0.0"),
    ],
    ids=["java", "javac", "maven", "go", "node"],
)
def test_only_a_recent_toolchain_is_used(toolchain, output, older, required, tmp_path, monkeypatch):
    monkeypatch.delenv("JAVA_HOME", raising=False)
    monkeypatch.setenv("PATH", f"{tmp_path}/first:{tmp_path}/second")
    with pytest.raises(RuntimeError, match=f"there is no {toolchain.program} on PATH"):
        toolchain.find()

    add_program(tmp_path / "second" / toolchain.program, f"echo '{output.format(older)}'")
    with pytest.raises(RuntimeError, match=f"{toolchain.required} or later .* {older}$"):
        toolchain.find()

    add_program(path := tmp_path / "first" / toolchain.program, f"echo '{output.format(required)}'")
    assert toolchain.find() == str(path)


def test_java_home_takes_precedence(tmp_path, monkeypatch):
    add_program(tmp_path / "bin/java", "echo 'openjdk version \"21.0.1\"' >&2")
    monkeypatch.setenv("JAVA_HOME", str(tmp_path))
    with pytest.raises(RuntimeError, match=f"{tmp_path}/bin/java is Java 21.0.1"):
        JAVA.find()


@pytest.fixture
def old_clone(tmp_path):
    """A clone with an environment of an older Python, in which everything counts as installed."""
    for name in ("Makefile", "pyproject.toml", "tests/constraints.txt"):
        (tmp_path / name).parent.mkdir(exist_ok=True)
        shutil.copy(ROOT / name, tmp_path / name)
    add_program(tmp_path / ".venv/bin/python", OLD_PYTHON)
    for stamp in (".made", ".run"):
        (tmp_path / ".venv" / stamp).touch()
    return tmp_path


def install(clone, *variables):
    command = ["make", ".venv/.run", "INSTALL=touch installed --", *variables]
    path = {"PATH": f"{clone}/programs:{os.environ['PATH']}"}
    return subprocess.run(command, cwd=clone, env=path, capture_output=True, text=True)


def test_make_names_an_older_python_and_keeps_the_environment(old_clone):
    for name in ("python3", "python3.15"):
        add_program(old_clone / "programs" / name, OLD_PYTHON)
    done = install(old_clone)
    assert done.returncode != 0
    assert "needs Python 3.15, but python3 is Python 3.11.2" in done.stderr
    assert (old_clone / ".venv/.run").exists()


@pytest.mark.slow
def test_make_replaces_an_older_environment(old_clone):
    done = install(old_clone, f"PYTHON={sys.executable}")
    assert "Replacing .venv, which has Python 3.11.2" in done.stdout
    version = subprocess.check_output([old_clone / ".venv/bin/python", "-V"], text=True)
    assert version.split()[1] == sys.version.split()[0]
    assert (old_clone / "installed").exists()
