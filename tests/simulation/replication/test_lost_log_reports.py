"""The controller learns of a lost log."""

import asyncio

import pytest
from simulation.quorum.test_metadata_versions import NEWEST, play
from simulation.quorum.test_other_versions import quorum, start, stop

from minikafka.server.metadata.directory_ids import LOST
from minikafka.sim.node import BrokerNode
from minikafka_client import Admin, NewTopic, Producer

pytestmark = pytest.mark.usefixtures("quiet")


@pytest.mark.parametrize("level", [17, NEWEST])
def test_replica_without_its_log_does_not_lead(level: int) -> None:
    async def scenario(nodes: list[BrokerNode]) -> None:
        (node,) = nodes
        async with Admin(node.address) as admin, Producer(node.address) as producer:
            await admin.create_topic(NewTopic("t", assignments={0: [1]}))
            producer.post("t", b"lost")
        await stop(node)
        node.replace_files({p: data for p, data in node.copy_files().items() if "/t-0/" not in p})
        await start(node)
        await asyncio.sleep(3)
        partition = quorum(node).image.partition("t", 0)
        assert (partition.leader, partition.directories) == (-1, [LOST])

    play("1", level, scenario)
