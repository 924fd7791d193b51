"""Followers of a new topic stay in sync even if they fetch before the leader knows the topic."""

import time
from pathlib import Path

import pytest
from harness.brokers.cluster import RunningCluster

from minikafka.protocol.messages.create_topics import CreatableTopic, CreateTopicsRequest

LAG_MAX_S = 2.0


@pytest.mark.slow
def test_followers_that_fetch_before_the_leader_knows_stay_in_sync(tmp_path: Path) -> None:
    """Such a fetch waits at the leader, and its session names the partitions only once."""
    settings = {"replica.lag.time.max.ms": str(int(LAG_MAX_S * 1000))}
    names = [f"new-{number}" for number in range(30)]
    with RunningCluster(tmp_path, settings=settings, first_id=1) as cluster:
        for name in names:
            topic = CreatableTopic(name=name, num_partitions=6, replication_factor=3)
            cluster.ask(CreateTopicsRequest(topics=[topic], timeout_ms=10_000), 7)
        # By now, a follower whose fetch was overlooked has left the ISR and would never rejoin.
        time.sleep(2 * LAG_MAX_S)
        cluster.wait_in_sync(*names)
