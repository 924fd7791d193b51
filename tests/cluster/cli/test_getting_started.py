"""Follows README's first screen and the guide "Getting started" on three brokers."""

import sys

import pytest
from harness.guides import Reader

from minikafka.testing import Cluster

pytestmark = pytest.mark.skipif(sys.platform == "win32", reason="the reader needs a POSIX shell")


@pytest.fixture(scope="module")
def cluster():
    with Cluster(3) as running:
        yield running


@pytest.fixture
def reader(cluster, tmp_path):
    with Reader(tmp_path, cluster.bootstrap) as person:
        yield person
    cluster.reset()


def test_the_readme_reads_its_record_back(reader):
    reader.follow("../README.md", skip=("python3.15 -m venv", "pip", "minikafka up"))


def test_the_guide_reads_every_partition_although_one_leader_is_slow(reader, cluster):
    page, any_order = "getting-started/README.md", ("minikafka consume",)
    reader.follow(page, "Write and read records", any_order=any_order)
    slow = cluster.leader("orders", 1)
    cluster.faults.slow(slow, latency="50ms", peers="clients", direction="out")
    reader.follow(page, "Continue where you stopped", any_order=any_order)
