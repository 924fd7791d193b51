"""The voter set of a running three-node cluster can be changed (KIP-853)."""

from base64 import urlsafe_b64decode
from pathlib import Path
from uuid import UUID

import pytest
from harness.brokers.cluster import RunningCluster
from harness.brokers.cluster_node import Node
from harness.protocol.wire import SOCKET_TIMEOUT_S

from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages.add_raft_voter import AddRaftVoterRequest, Listener
from minikafka.protocol.messages.remove_raft_voter import RemoveRaftVoterRequest
from minikafka.protocol.messages.update_features import FeatureUpdateKey, UpdateFeaturesRequest

# A repeated request finds the voter already removed.
REMOVED = (ErrorCode.NONE, ErrorCode.VOTER_NOT_FOUND)


def directory(node: Node) -> UUID:
    return UUID(bytes=urlsafe_b64decode(node.directory_id + "=="))


def voters(cluster: RunningCluster) -> set[int]:
    quorum = cluster.quorum()
    return set() if quorum is None else {voter.replica_id for voter in quorum.current_voters}


def directory_ids(cluster: RunningCluster) -> dict[int, UUID] | None:
    """Return the directory id of each voter, or None until all voters have one."""
    quorum = cluster.quorum()
    if quorum is None:
        return None
    found = {voter.replica_id: voter.replica_directory_id for voter in quorum.current_voters}
    return None if UUID(int=0) in found.values() else found


def first_offset(node: Node) -> int:
    """Return the base offset of the node's oldest metadata log segment."""
    segments = node.log_dir.glob("__cluster_metadata-0/*.log")
    return min((int(path.stem) for path in segments), default=-1)


@pytest.mark.slow
def test_lagging_and_new_nodes_catch_up_from_a_snapshot(tmp_path: Path) -> None:
    # These settings delete the log as soon as a snapshot covers it, and send a snapshot in several
    # chunks. A download starts again when its snapshot is replaced, so a busy machine needs few.
    settings = {
        "metadata.log.max.snapshot.interval.ms": "300",
        "metadata.log.segment.ms": "1",
        "metadata.max.retention.bytes": "1",
        "controller.quorum.fetch.snapshot.max.bytes": "8000",
        "controller.quorum.auto.join.enable": "true",
    }
    with RunningCluster(tmp_path, first_id=1, dynamic=True, settings=settings) as cluster:
        behind = cluster.others(cluster.controller())[0]
        behind.kill()
        there = cluster.others(behind)
        cluster.until(
            "the node to be fenced", lambda: len(cluster.metadata().brokers) == len(there)
        )
        cluster.create_topic("orders", partitions=300, replicas=2)
        end = cluster.until("the quorum", cluster.quorum).high_watermark
        cluster.until("the log to be trimmed", lambda: all(first_offset(n) >= end for n in there))
        new = Node(tmp_path / "node-4", behind.software, 4)
        new.configure(cluster.node_settings)
        new.format_for(cluster.cluster_id, None, "--no-initial-controllers")
        cluster.nodes.append(new)
        for node in (behind, new):
            node.spawn()
        cluster.wait_unfenced()
        cluster.until("the snapshots", lambda: all(first_offset(n) >= end for n in (behind, new)))
        cluster.until("the new voter", lambda: voters(cluster) == {1, 2, 3, 4})
        for node in (behind, new):
            (topic,) = cluster.metadata("orders", among=[node]).topics
            assert len(topic.partitions) == 300


@pytest.mark.slow
def test_static_quorum_is_upgraded_to_a_dynamic_quorum(tmp_path: Path) -> None:
    with RunningCluster(tmp_path, first_id=1) as cluster:
        update = FeatureUpdateKey(feature="kraft.version", max_version_level=1, upgrade_type=1)
        request = UpdateFeaturesRequest(feature_updates=[update])
        # The leader must first hear from all voters. Apache Kafka's voters report two seconds after
        # they start.
        cluster.until("the upgrade", lambda: cluster.ask(request, 1).error_code == ErrorCode.NONE)
        leaver = cluster.others(cluster.controller())[0]
        directories = cluster.until("the voters' directory ids", lambda: directory_ids(cluster))
        leaver.kill()
        removal = RemoveRaftVoterRequest(
            cluster_id=cluster.cluster_id,
            voter_id=leaver.node_id,
            voter_directory_id=directories[leaver.node_id],
        )
        cluster.until("the voter's removal", lambda: cluster.ask(removal, 0).error_code in REMOVED)
        stayed = {node.node_id for node in cluster.others(leaver)}
        cluster.until("the smaller voter set", lambda: voters(cluster) == stayed)
        leaver.spawn()
        cluster.wait_unfenced()
        # The restarted node takes the voter set from the log, not from its settings.
        assert cluster.until("the quorum", lambda: voters(cluster)) == stayed


@pytest.mark.slow
def test_quorum_leader_can_be_removed_and_added_again(tmp_path: Path) -> None:
    with RunningCluster(tmp_path, first_id=1, dynamic=True) as cluster:
        leader = cluster.controller()
        removal = RemoveRaftVoterRequest(
            cluster_id=cluster.cluster_id,
            voter_id=leader.node_id,
            voter_directory_id=directory(leader),
        )

        def removed() -> bool:
            # On a busy machine, `cluster.ask` would itself repeat the request.
            with cluster.others(leader)[0].peer(SOCKET_TIMEOUT_S) as peer:
                code = peer.call(removal, 0).error_code
            assert code != ErrorCode.VOTER_NOT_FOUND, "the forwarding node lost the response"
            return code == ErrorCode.NONE

        cluster.until("the voter's removal", removed)
        others = {node.node_id for node in cluster.others(leader)}
        cluster.until("the smaller voter set", lambda: voters(cluster) == others)
        cluster.create_topic("orders", partitions=3)
        host, port = leader.controller_address.rsplit(":", 1)
        addition = AddRaftVoterRequest(
            cluster_id=cluster.cluster_id,
            timeout_ms=10_000,
            voter_id=leader.node_id,
            voter_directory_id=directory(leader),
            listeners=[Listener(name="CONTROLLER", host=host, port=int(port))],
        )

        def added() -> bool:
            return cluster.ask(addition, 1).error_code in (
                ErrorCode.NONE,
                ErrorCode.DUPLICATE_VOTER,
            )

        cluster.until("the voter's addition", added)
        cluster.until("three voters", lambda: voters(cluster) == {1, 2, 3})
        dead = cluster.controller()
        dead.kill()
        assert cluster.controller() is not dead
