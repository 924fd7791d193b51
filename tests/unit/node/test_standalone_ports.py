"""A secured standalone node opens only the ports that its operator has configured."""

from contextlib import asynccontextmanager
from random import Random

import pytest

from minikafka.runtime.clock import WallClock
from minikafka.runtime.disk.local_disk import LocalDisk
from minikafka.server.node.broker import Broker
from minikafka.server.settings.broker import BrokerSettings
from minikafka.server.settings.keys.authorizer import STANDARD_AUTHORIZER
from minikafka_client import Admin, NewTopic

CLIENT = "PLAINTEXT://127.0.0.1:0"
ACLS = {"authorizer.class.name": STANDARD_AUTHORIZER, "super.users": "User:ANONYMOUS"}


@pytest.mark.parametrize(
    ("values", "is_opened"),
    [
        ({}, True),
        (ACLS, False),
        ({"listeners": f"{CLIENT},SSL://:9093"}, False),
        ({"listeners": f"{CLIENT},SASL_PLAINTEXT://:9093"}, False),
        ({**ACLS, "controller.quorum.voters": "1@localhost:9093"}, False),
        ({**ACLS, "listeners": f"{CLIENT},controller://127.0.0.1:0"}, True),
        ({**ACLS, "controller.quorum.voters": "1@localhost:9093,2@localhost:9094"}, True),
    ],
)
def test_which_nodes_open_a_controller_port(values, is_opened):
    settings = BrokerSettings.parse(values)
    assert settings.opens_controller_port == is_opened
    assert settings.with_dynamic({}, {}).opens_controller_port == is_opened


@asynccontextmanager
async def running(path, values):
    settings = BrokerSettings.parse({"listeners": CLIENT, "log.dirs": str(path), **values})
    disk = LocalDisk(durable=False)
    node = Broker(settings, cluster_id=None, disk=disk, wall_clock=WallClock(), random=Random())
    await node.start()
    try:
        async with Admin(f"127.0.0.1:{node.addresses[0][2]}") as admin:
            yield node, admin
    finally:
        await node.stop()


@pytest.mark.parametrize("first", [{}, ACLS], ids=["had the port", "never had it"])
async def test_the_quorum_can_become_dynamic_and_get_a_listener(tmp_path, first):
    async with running(tmp_path, first) as (node, admin):
        assert bool(node.controller_addresses) != bool(first)
        await admin.update_features({"kraft.version": 1})
        await admin.create_topic(NewTopic("first", 1))
    async with running(tmp_path, ACLS) as (node, admin):
        assert node.controller_addresses == []
        await admin.create_topic(NewTopic("second", 1))
    configured = {**ACLS, "listeners": f"{CLIENT},CONTROLLER://127.0.0.1:0"}
    async with running(tmp_path, configured) as (node, admin):
        await admin.create_topic(NewTopic("third", 1))
        (voter,) = node.quorum.node.voters
        assert list(voter.endpoints) == node.controller_addresses
        assert sorted(await admin.list_topics()) == ["first", "second", "third"]


async def test_a_configured_second_controller_listener_is_opened(tmp_path):
    values = {
        "listeners": f"{CLIENT},TOOLS://127.0.0.1:0",
        "controller.listener.names": "CONTROLLER,TOOLS",
        "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,TOOLS:PLAINTEXT",
    }
    async with running(tmp_path, {**ACLS, **values}) as (node, _):
        assert [name for name, _, _ in node.controller_addresses] == ["TOOLS"]
