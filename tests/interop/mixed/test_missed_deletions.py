"""A follower that has missed a deletion rejoins the ISR, in a cluster of both implementations."""

from pathlib import Path

import pytest
from harness.brokers.broker import Software, listener_settings, target
from harness.brokers.cluster import RunningCluster
from harness.third_party.contents import Written, produce, read

from minikafka_client import TopicPartition
from minikafka_client.blocking import Admin


@pytest.mark.parametrize("ours_leads", [True, False], ids=["ours-leads", "apache-leads"])
def test_follower_of_an_idle_partition_rejoins(tmp_path: Path, ours_leads: bool) -> None:
    """The follower has every record, so only its log start changes between its fetches."""
    software = [target(), Software.APACHE] if ours_leads else [Software.APACHE, target()]
    cluster = RunningCluster(tmp_path, software=software, first_id=1)
    leader, follower = cluster.nodes
    quorum = {"controller.quorum.voters": leader.as_voter}
    leader.configure(quorum)
    follower.configure(quorum | listener_settings(follower, roles="broker"))
    with cluster:
        cluster.create_topic("t", configs={"min.insync.replicas": "1"}, assignment=[[1, 2]])
        produce(leader.bootstrap, "t", [Written(None, value) for value in (b"a", b"b", b"c")])
        follower.stop()
        cluster.wait_in_sync("t", count=1)
        with Admin(leader.bootstrap) as admin:
            admin.delete_records({TopicPartition("t", 0): 2})
            follower.start()
            cluster.wait_in_sync("t", count=2)
            admin.alter_partition_reassignments({TopicPartition("t", 0): [2]})
        cluster.until("the follower to lead", lambda: cluster.leader("t") is follower)
        assert [each.value for each in read(follower.bootstrap, "t")] == [b"c"]
