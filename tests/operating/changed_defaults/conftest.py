"""Installs 0.14.0 and this checkout as users do, so that each has only its own dependencies."""

import subprocess
import sys
import venv
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from functools import partial
from pathlib import Path

import pytest
from harness.brokers.broker import PROJECT, Software
from harness.brokers.cluster_node import Node
from harness.installer import CONSTRAINTS, install
from operating.changed_defaults.releases import RELEASE, Release


@pytest.fixture(scope="session")
def installations(tmp_path_factory: pytest.TempPathFactory) -> Path:
    if sys.platform != "linux":
        pytest.skip("the cases use /proc and network namespaces")
    root, source = tmp_path_factory.mktemp("installations"), tmp_path_factory.mktemp("source")
    archive = subprocess.check_output(["git", "archive", RELEASE], cwd=PROJECT)
    subprocess.run(["tar", "-x", "-C", source], input=archive, check=True)
    # Each release gets its own recorded versions, as its users do.
    for name, project in (("old", source), ("new", PROJECT)):
        venv.create(root / name, symlinks=True)
        packages = [f"{project}[avro,console,registry,security]", "pytest"]
        assert install(packages, str(root / name / "bin/python"), str(project / CONSTRAINTS))
    return root


@pytest.fixture
def terminal(tmp_path: Path) -> Iterator[Callable[[Path], Release]]:
    with ExitStack() as cleanup:
        yield partial(Release, directory=tmp_path, variables={}, cleanup=cleanup)


@pytest.fixture
def old(installations: Path, terminal: Callable[[Path], Release]) -> Release:
    return terminal(installations / "old")


@pytest.fixture
def new(installations: Path, terminal: Callable[[Path], Release]) -> Release:
    return terminal(installations / "new")


@pytest.fixture
def node(tmp_path: Path) -> Node:
    """Provide a node that has not started. The release that starts it also kills it."""
    return Node(tmp_path / "node", Software.MINIKAFKA, 0)
