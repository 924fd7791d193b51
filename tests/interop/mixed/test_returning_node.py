"""A node that rejoins an Apache Kafka quorum recognizes its own metadata history (ADR 39)."""

from pathlib import Path

from harness.broker import Software, listener_settings, target
from harness.cluster import RunningCluster

from minikafka.protocol.errors import ErrorCode

SNAPSHOTS = "__cluster_metadata-0/*[1-9]*.checkpoint"


def test_node_rejoins_when_the_leaders_oldest_snapshot_has_a_later_epoch(tmp_path: Path) -> None:
    """In this case Apache Kafka offers a snapshot, although its log is complete."""
    cluster = RunningCluster(tmp_path, software=[Software.APACHE, target()], first_id=1)
    leader, returning = cluster.nodes
    quorum = {"controller.quorum.voters": leader.as_voter}
    leader.configure(quorum)
    returning.configure(quorum | listener_settings(returning, roles="broker"))
    with cluster:
        cluster.create_topic("kept", replicas=2)
        cluster.kill()
        leader.configure(quorum | {"metadata.log.max.snapshot.interval.ms": "1000"})
        leader.spawn()
        cluster.until("a snapshot", lambda: any(leader.log_dir.glob(SNAPSHOTS)))
        returning.start()
        assert cluster.metadata("kept", among=[returning]).topics[0].error_code == ErrorCode.NONE
