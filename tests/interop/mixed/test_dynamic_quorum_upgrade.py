"""Kafka's tools upgrade a mixed cluster to kraft.version 1 and change its voters."""

from base64 import urlsafe_b64encode
from pathlib import Path
from uuid import UUID

import pytest
from harness.brokers.broker import Software, target
from harness.brokers.cluster import RunningCluster
from harness.brokers.cluster_node import Node
from harness.third_party import apache

OURS = target()
KINDS = {
    "one-of-ours": [Software.APACHE, Software.APACHE, OURS],
    "two-of-ours": [OURS, OURS, Software.APACHE],
    "all-of-ours": [OURS, OURS, OURS],
}


@pytest.mark.parametrize("kinds", KINDS.values(), ids=KINDS)
def test_static_quorum_is_upgraded_and_its_voters_are_changed(
    kinds: list[Software], tmp_path: Path
) -> None:
    with RunningCluster(tmp_path, software=kinds, first_id=1) as cluster:
        upgrade = ("upgrade", "--feature", "kraft.version=1")
        # Apache Kafka's voters report to the leader two seconds after they start.
        cluster.until("the upgrade", lambda: run(cluster, "kafka-features", *upgrade))
        cluster.until("the directory ids", lambda: set(directories(cluster)) == {1, 2, 3})
        leader = cluster.controller()
        leader.kill()
        assert cluster.controller() is not leader
        leader.spawn()
        cluster.wait_unfenced()
        gone = cluster.others(cluster.controller())[0]
        directory = directories(cluster)[gone.node_id]
        assert run(
            cluster,
            *("kafka-metadata-quorum", "remove-controller"),
            *("--controller-id", str(gone.node_id), "--controller-directory-id", directory),
        )
        assert gone.node_id not in directories(cluster)
        add = ("--command-config", str(gone.properties_file), "add-controller")

        def votes_again() -> bool:
            # The addition may succeed even though the tool times out.
            done = run(cluster, "kafka-metadata-quorum", *add)
            return done or gone.node_id in directories(cluster)

        cluster.until("the voter's addition", votes_again)
        assert directories(cluster)[gone.node_id] == directory


def run(cluster: RunningCluster, tool: str, *arguments: str) -> bool:
    """Run a tool and return whether it succeeded."""
    asked: Node = cluster.living()[0]
    return apache.run_tool(tool, "--bootstrap-server", asked.bootstrap, *arguments).returncode == 0


def directories(cluster: RunningCluster) -> dict[int, str]:
    """Return the directory id of each voter that has one, keyed by node id."""
    quorum = cluster.until("the quorum", cluster.quorum)
    return {
        voter.replica_id: urlsafe_b64encode(voter.replica_directory_id.bytes).decode().rstrip("=")
        for voter in quorum.current_voters
        if voter.replica_directory_id != UUID(int=0)
    }
