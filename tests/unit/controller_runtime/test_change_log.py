"""Tests the log lines that the active controller writes for metadata changes."""

import logging
from typing import Any

import pytest

from minikafka.protocol.messages import alter_user_scram_credentials as scram
from minikafka.protocol.messages import create_acls, delete_acls
from minikafka.protocol.messages import incremental_alter_configs as configs
from minikafka.protocol.principal import KafkaPrincipal
from minikafka.server.controller_runtime.change_log import PARTITIONS_NAMED
from minikafka.server.security.authorizer.caller import Caller

ALICE = Caller(KafkaPrincipal("User", "alice"), "10.0.0.7", None)
BY_ALICE = "; by User:alice from 10.0.0.7, client tool"


@pytest.fixture
async def node(make_node: Any, caplog: pytest.LogCaptureFixture) -> Any:
    made = await make_node(
        **{"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer"}
    )
    await made.register()
    caplog.set_level(logging.INFO, "minikafka.changes")
    return made


async def test_secrets_are_not_logged(node: Any, caplog: pytest.LogCaptureFixture) -> None:
    values = {"listener.name.a.ssl.key.password": "secret", "x.y": "secret", "max.connections": "9"}
    changes = [configs.AlterableConfig(name=key, value=value) for key, value in values.items()]
    resource = configs.AlterConfigsResource(resource_type=4, resource_name="1", configs=changes)
    await node.host.handle(
        configs.IncrementalAlterConfigsRequest(resources=[resource]), 1, "tool", ALICE
    )
    user = scram.ScramCredentialUpsertion(
        name="bob", mechanism=1, iterations=4096, salt=b"secret", salted_password=b"secret"
    )
    request = scram.AlterUserScramCredentialsRequest(upsertions=[user])
    await node.host.handle(request, 0, "tool", ALICE)
    assert "ssl.key.password=[hidden]" in caplog.text
    assert "max.connections=9" in caplog.text
    assert f"the SCRAM-SHA-256 credential of user bob was set{BY_ALICE}" in caplog.text
    assert "secret" not in "".join(caplog.messages)


async def test_acl_creation_and_deletion_are_logged(
    node: Any, caplog: pytest.LogCaptureFixture
) -> None:
    acl = create_acls.AclCreation(
        resource_type=2,
        resource_name="orders",
        resource_pattern_type=3,
        principal="User:bob",
        host="*",
        operation=3,
        permission_type=3,
    )
    await node.host.handle(create_acls.CreateAclsRequest(creations=[acl]), 3, "tool", ALICE)
    everything = delete_acls.DeleteAclsFilter(
        resource_type_filter=1,
        resource_name_filter=None,
        pattern_type_filter=1,
        principal_filter=None,
        host_filter=None,
        operation=1,
        permission_type=1,
    )
    await node.host.handle(delete_acls.DeleteAclsRequest(filters=[everything]), 3, "tool", ALICE)
    told = f"ALLOW User:bob from * to READ on TOPIC orders (LITERAL){BY_ALICE}"
    assert caplog.messages == [
        f"created ACL: {told} (CreateAcls)",
        f"deleted ACL: {told} (DeleteAcls)",
    ]


async def test_large_leadership_change_is_summarized(
    node: Any, caplog: pytest.LogCaptureFixture
) -> None:
    await node.create("t", 500)
    caplog.clear()
    epoch = node.host.unreachable.exited[1] = node.quorum.image.brokers[1].epoch
    node.host.fence_dead_broker(1, epoch)
    fenced, first, *named, others = caplog.messages
    assert (
        fenced == "broker 1 is fenced; the process of broker 1 has exited, or its disk has stalled"
    )
    assert first.startswith("partition t-0: leader 1 -> none in epoch 1")
    assert len(named) == PARTITIONS_NAMED - 1
    assert others.startswith("490 more partitions changed: 0 with a new leader")
