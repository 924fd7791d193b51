"""The rules for restored brokers and empty voters, beside nodes that run Apache Kafka."""

import shutil
from pathlib import Path

import pytest
from harness.brokers.broker import Software, listener_settings, target
from harness.brokers.cluster import RunningCluster
from harness.brokers.cluster_client import wait_for_partitions

SESSIONS = {"broker.session.timeout.ms": "4000", "broker.heartbeat.interval.ms": "1000"}
KINDS = {
    "apache-decides": [Software.APACHE, target()],
    "ours-decides": [target(), Software.APACHE],
}


def test_empty_voters_wait_for_a_kafka_controller_with_the_metadata(tmp_path: Path) -> None:
    """Kafka starts first, so the others also see its levels from before it has any metadata."""
    cluster = RunningCluster(tmp_path, software=[Software.APACHE, target(), target()], first_id=1)
    kafka, *ours = cluster.nodes
    # With these timeouts, Kafka would be the last to start an election.
    patient = {f"controller.quorum.{each}.timeout.ms": "10000" for each in ("fetch", "election")}
    kafka.configure(cluster.node_settings | patient)
    cluster.format()
    try:
        kafka.spawn()
        cluster.until("Kafka's log", lambda: any(kafka.log_dir.glob("*/*.log")), timeout_s=150)
        cluster.start(timeout_s=150)
        cluster.create_topic("kept")
        for node in ours:
            node.kill()
        for node in ours:
            shutil.rmtree(node.log_dir)
            node.format_for(cluster.cluster_id, None)
        cluster.start(timeout_s=150)
        assert "kept" in {each.name for each in cluster.metadata("kept", among=ours).topics}
        cluster.wait_in_sync("kept")
    finally:
        cluster.kill()


@pytest.mark.parametrize("kinds", KINDS.values(), ids=KINDS)
def test_only_our_controller_passes_over_a_restored_broker(
    kinds: list[Software], tmp_path: Path
) -> None:
    cluster = RunningCluster(tmp_path, settings=SESSIONS, software=kinds, first_id=1)
    deciding, broker = cluster.nodes
    settings = cluster.node_settings | {"controller.quorum.voters": deciding.as_voter}
    deciding.configure(settings)
    broker.configure(settings | listener_settings(broker, roles="broker"))
    with cluster:
        cluster.create_topic("both", assignment=[[2, 1]], configs={"min.insync.replicas": "1"})
        cluster.create_topic("alone", assignment=[[2]])
        broker.stop()
        backup = shutil.copytree(broker.log_dir, tmp_path / "backup")
        cluster.start(timeout_s=150)
        cluster.wait_in_sync("both", count=2)
        deciding.stop()  # The other broker is left as the only member of the ISR.
        broker.kill()
        shutil.rmtree(broker.log_dir)
        shutil.copytree(backup, broker.log_dir)
        cluster.start(timeout_s=150)
        cluster.wait_in_sync("alone", count=1)
        leader_id = 2 if deciding.software is Software.APACHE else -1
        wait_for_partitions(
            cluster, f"leader {leader_id}", ["both"], lambda each: each.leader_id == leader_id, 30
        )
