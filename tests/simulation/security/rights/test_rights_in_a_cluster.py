"""Authorization in a cluster: forwarded requests, inter-node requests, startup, and seeds with
faults.
"""

import asyncio
import logging

import pytest
from harness.protocol.any_message import error_codes
from harness.waiting import eventually
from simulation.security.rights.stage import acl, creating, deleting, producing, simulated

from minikafka.channel.errors import ChannelError
from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages.create_acls import CreateAclsRequest
from minikafka.protocol.messages.create_delegation_token import CreateDelegationTokenRequest
from minikafka.protocol.messages.describe_cluster import DescribeClusterRequest
from minikafka.protocol.messages.metadata import MetadataRequest, MetadataRequestTopic
from minikafka.protocol.messages.offset_for_leader_epoch import (
    OffsetForLeaderEpochRequest,
    OffsetForLeaderPartition,
    OffsetForLeaderTopic,
)
from minikafka.server.security.authorizer.permissions import Permission
from minikafka.sim.cluster.topologies import CONTROLLER_PORT
from minikafka.sim.rights.scenario import BRANCHES, run_rights

NO_SUPER_USERS = {"super.users": ""}


@simulated("1+3")
async def test_forwarded_request_is_authorized_as_the_client(stage):
    await stage.grant(acl("alice", Permission.CREATE_TOPIC, "alice-", prefix=True))
    alice = await stage.connect("alice", "b2")
    answer = await alice.ask(creating("alice-1", "other"))
    assert {each.name: each.error_code for each in answer.topics} == {
        "alice-1": ErrorCode.NONE,
        "other": ErrorCode.TOPIC_AUTHORIZATION_FAILED,
    }
    promotion = CreateAclsRequest(creations=[acl("alice", Permission.ALTER_CLUSTER)])
    (refused,) = (await alice.ask(promotion)).results
    assert (refused.error_code, refused.error_message) == (
        ErrorCode.CLUSTER_AUTHORIZATION_FAILED,
        "This request requires the ALTER permission on the cluster.",
    )
    assert (list(stage.image("c1").topics), len(stage.image("c1").acls)) == (["alice-1"], 1)


@simulated("1+3", started=False)
async def test_topic_auto_creation_uses_the_clients_permissions(stage):
    # Now only the controller can deny her request.
    stage.nodes["b2"].settings.super_users += ";User:alice"
    await stage.start()
    await stage.grant(creation := acl("alice", Permission.CREATE_TOPIC, "*"))
    alice = await stage.connect("alice", "b2")

    async def ask_for(name):
        answer = await alice.ask(MetadataRequest(topics=[MetadataRequestTopic(name=name)]))
        await asyncio.sleep(1)
        return answer.topics[0].error_code, name in stage.image("c1").topics

    assert await ask_for("first") == (ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, True)
    await stage.revoke(creation)
    assert await ask_for("second") == (ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, False)


@simulated("1+3")
async def test_broker_does_not_forward_an_anonymous_request_for_a_token(stage):
    stage.nodes["c1"].crash(power=False)  # Apache Kafka's controller would not refuse the request.
    async with asyncio.timeout(1):
        answer = await (await stage.connect()).ask(CreateDelegationTokenRequest())
    assert answer.error_code == ErrorCode.DELEGATION_TOKEN_REQUEST_NOT_ALLOWED


@simulated("1+3", {"metadata.log.max.record.bytes.between.snapshots": "300"})
async def test_restarted_broker_does_not_use_stale_acls(stage):
    await stage.operate(creating("wages"))
    await stage.grant(own := acl("alice", Permission.WRITE_TOPIC, "wages"))
    stage.nodes["b2"].crash(power=False)
    await stage.revoke(own)
    await stage.grant(acl("bob", Permission.WRITE_TOPIC, "wages"))
    await stage.start("b2")
    for user, is_denied in (("alice", True), ("bob", False)):
        answer = await (await stage.connect(user, "b2")).ask(producing("wages"), 12)
        assert (ErrorCode.TOPIC_AUTHORIZATION_FAILED in error_codes(answer)) == is_denied


@simulated("3")
async def test_new_controller_authorizes_with_the_acl_changes_that_it_inherits(stage):
    await stage.grant(own := acl("alice", Permission.CREATE_TOPIC, "*"))
    network = asyncio.get_running_loop().network
    quorums = {name: node.broker.quorum for name, node in stage.nodes.items()}
    (old,) = (name for name, quorum in quorums.items() if quorum.is_leader)
    one, other = sorted(quorums.keys() - {old})
    # The followers receive the revocation, but never learn whether it has been committed.
    for follower in (one, other):
        network.cut(follower, old, both=False)
    operator = await stage.connect(host=old)
    revoking = asyncio.ensure_future(operator.ask(deleting(own)))
    await asyncio.sleep(0.1)
    revoking.cancel()
    stage.nodes[old].crash(power=False)
    for follower in (one, other):
        quorums[follower].on_elected(lambda epoch: network.cut(one, other))
    (new,) = await eventually(lambda: [name for name in (one, other) if quorums[name].is_leader])
    assert stage.image(new).acls
    answer = asyncio.ensure_future((await stage.connect("alice", new)).ask(creating("late")))
    await asyncio.sleep(0.3)
    network.heal(one, other)
    assert (await answer).topics[0].error_code == ErrorCode.TOPIC_AUTHORIZATION_FAILED
    assert not stage.image(new).topics


@simulated(settings={"minikafka.max.request.elements": "20000"})
async def test_only_a_nodes_own_requests_may_exceed_the_limit_on_elements(stage):
    await stage.grant(acl("bob", Permission.CLUSTER_ACTION))
    partitions = [OffsetForLeaderPartition()] * 20_001
    of_a_node = OffsetForLeaderEpochRequest(topics=[OffsetForLeaderTopic(partitions=partitions)])
    of_a_client = MetadataRequest(topics=[MetadataRequestTopic(name="t")] * 20_001)
    assert (await (await stage.connect("bob")).ask(of_a_node)).topics
    for user, request in (("alice", of_a_node), ("bob", of_a_client)):
        with pytest.raises(ChannelError, match="closed"):
            await (await stage.connect(user)).ask(request)


@simulated("3+3", NO_SUPER_USERS | {"allow.everyone.if.no.acl.found": "true"}, started=False)
async def test_controller_serves_only_super_users_until_acls_are_loaded(stage, caplog):
    caplog.set_level(logging.INFO, "minikafka.authorizer")
    await stage.start("c1")
    client = await stage.connect(host="c1", port=CONTROLLER_PORT)
    answer = await client.ask(DescribeClusterRequest(endpoint_type=2))
    assert (answer.error_code, answer.error_message) == (
        ErrorCode.NOT_CONTROLLER,
        "The ACLs are not loaded yet.",
    )
    assert "add the principals of all controllers to super.users" in caplog.text


@simulated("1+3", NO_SUPER_USERS, started=False)
async def test_broker_fails_to_start_if_controller_denies_it(stage):
    await stage.start("c1")
    stage.nodes["b1"].start()
    async with asyncio.timeout(5):
        await stage.nodes["b1"].down.wait()
    assert "must be in super.users or have the CLUSTER_ACTION permission" in str(
        stage.nodes["b1"].failure
    )


@pytest.mark.parametrize(
    ("settings", "named"),
    [
        ({"authorizer.class.name": "kafka.security.authorizer.AclAuthorizer"}, "AclAuthorizer"),
        ({"super.users": "User:a;admin"}, "as in User:admin"),
    ],
)
def test_invalid_authorizer_settings_fail_at_startup(settings, named):
    @simulated(settings=settings, started=False)
    async def start(stage):
        node = stage.nodes["b1"]
        node.start()
        await node.down.wait()
        assert named in str(node.failure)
        assert node.disk.used == 0

    start()


@pytest.mark.slow
@pytest.mark.usefixtures("quiet")
def test_smoke_seeds_violate_no_authorization_guarantee():
    outcomes = [run_rights(seed) for seed in range(3)]
    assert [outcome.violations for outcome in outcomes] == [[]] * 3
    assert set(BRANCHES) <= {branch for outcome in outcomes for branch in outcome.reached}
