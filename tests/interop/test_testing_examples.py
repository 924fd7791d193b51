"""Runs the examples of docs/testing*.md that need clients which tests/testing does not use."""

from pathlib import Path

import pytest
from harness.third_party import apache
from testing.projects import CLIENTS, Project

pytestmark = pytest.mark.interop


def test_the_python_clients(tmp_path: Path) -> None:
    project = Project(tmp_path)
    project.run(*project.pytest("-p", "pytest_asyncio.plugin", *CLIENTS))


def test_java_over_http(tmp_path: Path) -> None:
    project = Project(tmp_path)
    project.run(*apache.command("FailoverTest.java", [], apache.TOOL_FLAGS))
    assert project.leftovers() == []
