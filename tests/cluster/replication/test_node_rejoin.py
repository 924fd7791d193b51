"""Tests a node that rejoins with an empty disk, or after the metadata has changed."""

import shutil
from pathlib import Path

import pytest
from harness.brokers.cluster import RunningCluster
from harness.brokers.cluster_client import wait_for_leaders_to_serve, wait_for_preferred_leaders
from harness.protocol.peer import Topic, batch_of

from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages.delete_topics import DeleteTopicsRequest, DeleteTopicState
from minikafka.protocol.messages.elect_leaders import ElectLeadersRequest, TopicPartitions


@pytest.mark.slow
def test_a_wiped_broker_leads_again(tmp_path: Path) -> None:
    with RunningCluster(tmp_path, first_id=1) as cluster:
        cluster.create_topic("events", assignment=[[3, 2, 1]])
        cluster.create_topic("alone", assignment=[[3]])
        with cluster.leader("events").peer(30) as peer:
            assert Topic(peer, "events").produce(batch_of(b"x")).error_code == ErrorCode.NONE
        with cluster.leader("alone").peer(30) as peer:
            assert Topic(peer, "alone").produce(batch_of(b"x")).error_code == ErrorCode.NONE
        wiped = cluster[3]
        wiped.kill()
        cluster.until("the failover", lambda: cluster.partition("events").leader_id == 2)
        shutil.rmtree(wiped.log_dir)
        wiped.format_for(cluster.cluster_id, None)
        cluster.start()
        cluster.wait_in_sync("events")
        cluster.until(
            "no replica offline", lambda: not cluster.partition("events").offline_replicas
        )
        cluster.elect_preferred("events", 1)
        wait_for_preferred_leaders(cluster, "events")
        wait_for_leaders_to_serve(cluster, "events")
        with wiped.peer(30) as peer:
            assert Topic(peer, "events").produce(batch_of(b"y")).base_offset == 1
            # The records that only this node had are lost. Apache Kafka silently restarts the
            # partition empty, whereas minikafka waits for an unclean election.
            partitions = TopicPartitions(topic="alone", partitions=[0])
            request = ElectLeadersRequest(
                election_type=1, topic_partitions=[partitions], timeout_ms=10_000
            )
            assert cluster.ask(request, 2).error_code == ErrorCode.NONE
            wait_for_preferred_leaders(cluster, "alone")
            wait_for_leaders_to_serve(cluster, "alone")
            assert Topic(peer, "alone").produce(batch_of(b"z")).base_offset == 0


@pytest.mark.slow
def test_topic_deleted_while_a_node_was_down_becomes_a_stray(tmp_path: Path) -> None:
    """A restarted node checks its replicas against the current metadata, not its old copy."""
    with RunningCluster(tmp_path, first_id=1) as cluster:
        cluster.create_topic("events", assignment=[[3, 2]])
        late = cluster[3]
        late.kill()
        cluster.until("the failover", lambda: cluster.partition("events").leader_id == 2)
        request = DeleteTopicsRequest(topics=[DeleteTopicState(name="events")], timeout_ms=30_000)
        assert cluster.ask(request, 6).responses[0].error_code == ErrorCode.NONE
        cluster.start()
        cluster.until("the renamed directory", lambda: any(late.log_dir.glob("events-0*-stray")))
        (left,) = late.log_dir.glob("events-0*")
        assert left.name.endswith("-stray")
