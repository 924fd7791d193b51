"""The images and the network on which the checks run."""

import socket
import subprocess
from contextlib import ExitStack, contextmanager

import pytest

from long_runs.image import building
from long_runs.image.containers import Image, Network


@contextmanager
def mounted(name):
    interfaces = {name for _, name in socket.if_nameindex()}
    assert interfaces == {"lo"}, "these checks need their own network namespace: use make image"
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    container = building.buildah("from", "--pull-never", name)
    try:
        yield Image(building.buildah("mount", container), building.configuration(name))
    finally:
        building.buildah("rm", container)


@pytest.fixture(scope="session")
def image():
    with mounted(building.IMAGE) as found:
        yield found


@pytest.fixture(scope="session")
def released_image():
    with mounted(building.RELEASED_IMAGE) as found:
        yield found


@pytest.fixture
def network(image, tmp_path):
    with ExitStack() as cleanup:
        yield Network(image, tmp_path, cleanup)
