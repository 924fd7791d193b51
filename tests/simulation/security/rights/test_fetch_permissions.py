"""A Fetch needs CLUSTER_ACTION if it names a replica, and READ otherwise."""

import pytest
from simulation.security.rights.stage import acl, creating, producing, simulated

from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages.fetch import FetchPartition, FetchRequest, FetchTopic, ReplicaState
from minikafka.server.security.authorizer.permissions import Permission

DENIED = ErrorCode.TOPIC_AUTHORIZATION_FAILED, False
SERVED = ErrorCode.NONE, True
VERSION_OF_REPLICA_STATE = 15
VERSIONS = [4, 14, 15, 18]


async def create_wages(stage):
    """Create a topic with one record. Alice may read it, and Bob may act as a broker."""
    await stage.operate(creating("wages"))
    await stage.operate(producing("wages"), 12)
    await stage.grant(
        acl("alice", Permission.READ_TOPIC, "wages"), acl("bob", Permission.CLUSTER_ACTION)
    )


async def fetch_as(stage, user, replica_id, version):
    """Return the partition's error code, and whether the response has records."""
    topic = FetchTopic(
        topic="wages",
        topic_id=stage.image().topics["wages"].topic_id,
        partitions=[FetchPartition(partition_max_bytes=1000)],
    )
    request = FetchRequest(topics=[topic])
    if version >= VERSION_OF_REPLICA_STATE:
        request.replica_state = ReplicaState(replica_id=replica_id)
    else:
        request.replica_id = replica_id
    client = await stage.connect(user)
    (partition,) = (await client.ask(request, version)).responses[0].partitions
    return partition.error_code, bool(partition.records)


@pytest.mark.parametrize("version", VERSIONS)
@simulated()
async def test_replica_fetch_needs_cluster_action(stage, version):
    await create_wages(stage)
    for replica_id in (0, 2):
        assert await fetch_as(stage, "alice", replica_id, version) == DENIED
        # Bob passes the authorization, but the partition has no such replica.
        code, _ = await fetch_as(stage, "bob", replica_id, version)
        assert code == ErrorCode.NOT_LEADER_OR_FOLLOWER


@pytest.mark.parametrize("version", VERSIONS)
@simulated()
async def test_fetch_with_a_negative_replica_id_needs_read(stage, version):
    await create_wages(stage)
    for replica_id in (-1, -2, -3):  # A consumer, a debugging consumer and a future replica.
        assert await fetch_as(stage, "bob", replica_id, version) == DENIED
        assert await fetch_as(stage, "alice", replica_id, version) == SERVED
