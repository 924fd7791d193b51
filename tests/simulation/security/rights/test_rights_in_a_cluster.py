"""Authorization in a cluster: forwarded requests, inter-node requests, startup, and seeds with
faults.
"""

import asyncio
import logging

import pytest
from harness.protocol.any_message import error_codes
from simulation.security.rights.stage import acl, creating, producing, simulated

from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages.create_acls import CreateAclsRequest
from minikafka.protocol.messages.describe_cluster import DescribeClusterRequest
from minikafka.protocol.messages.metadata import MetadataRequest, MetadataRequestTopic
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
