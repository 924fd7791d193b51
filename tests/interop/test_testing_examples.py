"""Runs the examples of docs/testing that need programs which tests/testing does not use."""

import shutil
from pathlib import Path

import pytest
from harness.brokers.broker import free_port
from harness.third_party import apache, go, node
from testing.projects import CLIENTS, Project, follow_recipe, reader

pytestmark = pytest.mark.interop


def test_the_python_clients(tmp_path: Path) -> None:
    project = Project(tmp_path)
    project.run(*project.pytest("-p", "pytest_asyncio.plugin", *CLIENTS))


def test_the_web_application(tmp_path: Path) -> None:
    with reader(tmp_path) as person:
        person.follow("testing/application.md", skip=("pip",))


def test_curl_over_http(tmp_path: Path) -> None:
    port = free_port()
    replace = {
        "--faults --brokers 1": f"--faults --brokers 1 --port {port}",
        "9099": str(free_port()),
        "curl ": "curl --silent --noproxy '*' ",  # It shows its progress unless it has a terminal.
    }
    with reader(tmp_path, f"127.0.0.1:{port}", replace=replace) as person:
        person.follow("testing/http.md", background=("minikafka up --faults",))


def test_java_over_http(tmp_path: Path) -> None:
    project = Project(tmp_path)
    project.run(*apache.command("FailoverTest.java", [], apache.TOOL_FLAGS))
    assert project.leftovers() == []


def test_the_recipe_for_go(tmp_path: Path) -> None:
    locked = (go.SOURCES / "go.mod").read_text().partition("\n")[2]
    (tmp_path / "go.mod").write_text(f"module billing\n{locked}")
    shutil.copy(go.SOURCES / "go.sum", tmp_path)
    follow_recipe(tmp_path, "Go", GOFLAGS="-vet=off")  # Vet would analyze all of franz-go.


def test_the_recipe_for_node(tmp_path: Path) -> None:
    follow_recipe(tmp_path, "Node", NODE_PATH=str(node.MODULES))
