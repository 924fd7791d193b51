"""Tests of the plugin that divides the tests between the targets of the Makefile."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

TESTS = Path(__file__).parents[1]
FILES = {
    "pytest.ini": "[pytest]\ntestpaths = tests\nmarkers =\n  slow\n  weekly\n",
    "tests/essential.txt": "# A comment.\nunit/test_b.py::test_grid[1]\n\nunit/log\n",
    "tests/unit/log/test_a.py": "import pytest\ndef test_fast(): pass\n"
    "@pytest.mark.slow\ndef test_slow(): pass\n@pytest.mark.weekly\ndef test_weekly(): pass\n",
    "tests/unit/log_tools/test_new.py": "open('imported', 'w').close()\ndef test_new(): pass\n",
    "tests/unit/test_b.py": "import pytest\n@pytest.mark.slow\n"
    "@pytest.mark.parametrize('n', [1, 10])\ndef test_grid(n): pass\n",
}


@pytest.fixture
def project(tmp_path: Path) -> Path:
    for name, text in FILES.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text)
    return tmp_path


def run(project: Path, *arguments: str) -> subprocess.CompletedProcess[str]:
    command = [sys.executable, "-m", "pytest", "-q", "-p", "harness.selection", *arguments]
    variables = {"PYTHONPATH": str(TESTS), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
    return subprocess.run(
        command, cwd=project, env=os.environ | variables, capture_output=True, text=True
    )


def collected(project: Path, *arguments: str) -> list[str]:
    done = run(project, "--collect-only", *arguments)
    assert done.returncode == 0, done.stdout
    return [line.partition("::")[2] for line in done.stdout.splitlines() if "::" in line]


def test_the_parts_run_each_test_once_and_only_the_rest_imports_a_new_file(project):
    assert collected(project, "--part=essential") == ["test_grid[1]", "test_fast"]
    assert not (project / "imported").exists()
    assert collected(project, "--part=rest") == ["test_new"]
    assert sorted(collected(project, "--part=slow")) == ["test_grid[10]", "test_slow"]
    assert collected(project, "--part=weekly") == ["test_weekly"]
    assert sorted(collected(project, "-m", "not slow")) == ["test_fast", "test_new"]


def test_a_path_replaces_the_part(project):
    arguments = ("--part=essential", "tests/unit/log_tools")
    assert collected(project, *arguments) == ["test_new"]


def test_an_entry_of_a_renamed_test_fails_the_run(project):
    (project / "tests/unit/test_b.py").write_text("def test_renamed(): pass\n")
    done = run(project, "--part=essential")
    assert done.returncode != 0
    assert "select no test: tests/unit/test_b.py::test_grid[1]" in done.stdout
