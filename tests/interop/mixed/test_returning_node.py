"""A node rejoins a quorum that the other software leads, and reconciles its metadata log."""

from pathlib import Path

import pytest
from harness.brokers.broker import Software, listener_settings, target
from harness.brokers.cluster import RunningCluster

from minikafka.protocol.errors import ErrorCode
from minikafka.server.raft_core.election_state import ElectionState
from minikafka.server.raft_core.voters import Voter, VoterSet

SNAPSHOTS = "__cluster_metadata-0/*[1-9]*.checkpoint"
TRIMMING = {
    "metadata.log.max.snapshot.interval.ms": "1000",
    "metadata.log.segment.ms": "1000",
    "metadata.max.retention.bytes": "1",
}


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


def test_kafka_discards_records_that_precede_the_leaders_first_epoch(tmp_path: Path) -> None:
    """Apache Kafka has such records if it was deposed as a new quorum's first leader."""
    cluster = RunningCluster(tmp_path, software=[target(), Software.APACHE], first_id=1)
    leader, deposed = cluster.nodes
    cluster.format()
    try:
        deposed.configure({"controller.quorum.voters": deposed.as_voter})
        deposed.start()
        deposed.kill()
        metadata_log = leader.log_dir / "__cluster_metadata-0"
        metadata_log.mkdir(exist_ok=True)
        later_epoch = ElectionState(epoch=5).encode(0, VoterSet([Voter(leader.node_id)]))
        (metadata_log / "quorum-state").write_bytes(later_epoch)
        quorum = {"controller.quorum.voters": leader.as_voter}
        leader.configure(quorum)
        deposed.configure(quorum | listener_settings(deposed, roles="broker"))
        cluster.start(timeout_s=60)
        cluster.create_topic("new", replicas=2)
        assert cluster.metadata("new", among=[deposed]).topics[0].error_code == ErrorCode.NONE
    finally:
        cluster.kill()


@pytest.mark.parametrize("ours_leads", [True, False], ids=["ours-leads", "apache-leads"])
def test_node_that_missed_trimmed_records_installs_the_leaders_snapshot(
    tmp_path: Path, ours_leads: bool
) -> None:
    software = [target(), Software.APACHE] if ours_leads else [Software.APACHE, target()]
    cluster = RunningCluster(tmp_path, software=software, first_id=1)
    leader, returning = cluster.nodes
    # A small limit makes the returning node fetch the snapshot in several parts.
    shared = {
        "controller.quorum.voters": leader.as_voter,
        "controller.quorum.fetch.snapshot.max.bytes": "512",
    }
    leader.configure(shared | TRIMMING)
    returning.configure(shared | listener_settings(returning, roles="broker"))
    with cluster:
        returning.kill()
        known_offset = cluster.quorum().high_watermark
        cluster.create_topic("missed", assignment=[[leader.node_id]] * 20)

        def log_start_offset() -> int:
            return min(int(each.stem) for each in leader.log_dir.glob("__cluster_metadata-0/*.log"))

        cluster.until("a trimmed log", lambda: log_start_offset() > known_offset, timeout_s=150)
        cluster.start()
        assert any(returning.log_dir.glob(SNAPSHOTS))
        assert len(cluster.metadata("missed", among=[returning]).topics[0].partitions) == 20
