"""A node that stops before it has loaded its logs still leaves files that Kafka can use."""

import pytest

from minikafka.server.log.formats.checkpoints import CLEANER_OFFSETS, verify_checksum, with_checksum
from minikafka.sim.loop import simulation
from minikafka.sim.node import LOG_DIR, SECOND_LOG_DIR, BrokerNode

PATHS = [f"{path}/{CLEANER_OFFSETS}" for path in (LOG_DIR, SECOND_LOG_DIR)]
SETTINGS = {
    "log.dirs": f"{LOG_DIR},{SECOND_LOG_DIR}",
    "node.id": "1",
    "initial.broker.registration.timeout.ms": "2000",
    "controller.quorum.voters": "1@broker:9093,2@absent-2:9093,3@absent-3:9093",
}


@pytest.mark.usefixtures("quiet")
def test_checksum_entries_of_an_earlier_release_get_different_names() -> None:
    async def start_and_stop(node: BrokerNode) -> None:
        node.start()
        await node.down.wait()
        assert "could not register" in str(node.failure)

    with simulation("no quorum") as loop:
        node = BrokerNode(loop, "broker", SETTINGS, cluster_id="MkU3OEVBNTcwNTJENDM2Qg")
        loop.run_until_complete(start_and_stop(node))
        for path in PATHS:
            node.disk.mount().replace(path, with_checksum(b"0\n0\n"))
        loop.run_until_complete(start_and_stop(node))
        first, second = map(node.disk.mount().read_bytes, PATHS)
    assert verify_checksum(first)
    assert verify_checksum(second)
    assert first.split()[2] != second.split()[2]
