"""The network on which the machines run."""

import socket
import subprocess
from collections.abc import Iterator
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest

from long_runs.systemd.machines import Site


@pytest.fixture(scope="session")
def disks() -> Iterator[Path]:
    """Create the machines' bridge, and yield the folder for their disks."""
    interfaces = {name for _, name in socket.if_nameindex()}
    assert interfaces == {"lo"}, "the machines need their own network namespace: use make systemd"
    subprocess.run(["ip", "link", "add", "br0", "up", "type", "bridge"], check=True)
    with TemporaryDirectory() as folder:
        yield Path(folder)


@pytest.fixture(scope="session")
def installations() -> dict[str, Path]:
    return {}


@pytest.fixture
def site(disks: Path, installations: dict[str, Path]) -> Iterator[Site]:
    made = Site(disks, installations)
    with made.cleanup:
        yield made
