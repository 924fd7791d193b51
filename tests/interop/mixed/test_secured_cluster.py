"""Tests a mixed cluster with SASL_SSL on every listener and with an authorizer."""

from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
from harness.brokers.broker import Software, target
from harness.brokers.cluster import RunningCluster
from harness.brokers.cluster_node import Node
from harness.security.certificates import Identity, client_context
from harness.waiting import eventually

from minikafka.channel.channel import Channel
from minikafka.channel.connector import open_channel
from minikafka.channel.errors import ChannelError
from minikafka.channel.sasl_login import log_in
from minikafka.channel.sasl_mechanisms import password_exchanges
from minikafka.protocol.acls import AclOperation, PatternType, PermissionType, ResourceType
from minikafka.protocol.apis import response_class
from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages.create_acls import AclCreation, CreateAclsRequest
from minikafka.protocol.messages.create_topics import (
    CreatableReplicaAssignment,
    CreatableTopic,
    CreateTopicsRequest,
)
from minikafka.protocol.messages.delete_acls import DeleteAclsFilter, DeleteAclsRequest
from minikafka.protocol.messages.metadata import MetadataRequest, MetadataRequestTopic
from minikafka.protocol.messages.produce import (
    PartitionProduceData,
    ProduceRequest,
    TopicProduceData,
)
from minikafka.protocol.types import Message
from minikafka.records.builder import build_batch
from minikafka.server.settings.keys.authorizer import STANDARD_AUTHORIZER

TIMEOUT_S = 120
LOGIN = "org.apache.kafka.common.security"
SCRAM = "SCRAM-SHA-512"
USERS = ("broker", "admin", "alice")
KINDS = {
    "apache-decides": [Software.APACHE, target()],
    "ours-decides": [target(), Software.APACHE],
}
SETTINGS = {
    "listener.security.protocol.map": "SECURE:SASL_SSL,CONTROLLER:SASL_SSL",
    "inter.broker.listener.name": "SECURE",
    "authorizer.class.name": STANDARD_AUTHORIZER,
    "super.users": "User:broker;User:controller;User:admin",
    "sasl.enabled.mechanisms": SCRAM,
    "sasl.mechanism.inter.broker.protocol": SCRAM,
    "sasl.mechanism.controller.protocol": "PLAIN",
    "listener.name.secure.scram-sha-512.sasl.jaas.config": f"{LOGIN}.scram.ScramLoginModule "
    'required username="broker" password="broker";',
    "listener.name.controller.sasl.enabled.mechanisms": "PLAIN",
    "listener.name.controller.plain.sasl.jaas.config": f"{LOGIN}.plain.PlainLoginModule required "
    'username="controller" password="controller" user_controller="controller";',
    "ssl.keystore.type": "PEM",
    "ssl.truststore.type": "PEM",
}


def secured_cluster(directory: Path, kinds: list[Software], root: Identity) -> RunningCluster:
    """Return a cluster whose first node is a broker and the controller, and whose second is a
    broker.
    """
    cluster = RunningCluster(directory, software=kinds, first_id=1)
    deciding = cluster.nodes[0]
    (directory / "root.pem").write_text(root.pem)
    for node in cluster.nodes:
        own = f"SECURE://{node.bootstrap}"
        is_first = node is deciding
        identity = Identity(f"CN=node-{node.node_id}", root)
        identifying = {
            "controller.quorum.voters": deciding.as_voter,
            "process.roles": "broker,controller" if is_first else "broker",
            "listeners": f"{own},CONTROLLER://{node.controller_address}" if is_first else own,
            "advertised.listeners": own,
            "ssl.keystore.location": identity.write_pem(node.directory / "node.pem"),
            "ssl.truststore.location": str(directory / "root.pem"),
        }
        node.configure(cluster.node_settings | SETTINGS | identifying)
        users = [f"--add-scram={SCRAM}=[name={user},password={user}]" for user in USERS]
        node.format_for(cluster.cluster_id, None, *users if is_first else ())
    return cluster


class User:
    def __init__(self, name: str, root: Identity) -> None:
        self._exchange = password_exchanges(SCRAM, name, name)
        self._tls = client_context(root)

    async def ask(self, node: Node, request: Message, version: int) -> Any:
        channel: Channel = await open_channel(
            node.host, node.port, client_id="test", timeout_s=TIMEOUT_S, ssl=self._tls
        )
        try:
            await log_in(channel, SCRAM, self._exchange(), TIMEOUT_S)
            kind = response_class(request.api_key)
            return await channel.call_version(request, kind, version, TIMEOUT_S)
        finally:
            channel.close()

    async def wait_for_response(
        self, node: Node, request: Message, accept: Callable[[Any], bool]
    ) -> None:
        """Repeat a request in version 12 until `accept` is true for the response."""

        async def send() -> Any:
            node.assert_alive()
            return await self.ask(node, request, 12)

        await eventually(send, accept, timeout_s=TIMEOUT_S, interval_s=0.2, tolerate=ChannelError)

    async def create(self, node: Node, topic: str) -> int:
        """Create a topic whose partition 0 is led by node 1 and partition 1 by node 2."""
        replicas = [
            CreatableReplicaAssignment(partition_index=index, broker_ids=brokers)
            for index, brokers in enumerate(([1, 2], [2, 1]))
        ]
        wanted = CreatableTopic(
            name=topic, num_partitions=-1, replication_factor=-1, assignments=replicas
        )
        return (await self.ask(node, CreateTopicsRequest(topics=[wanted]), 7)).topics[0].error_code

    async def wait_for_produce_result(self, nodes: list[Node], topic: str, code: int) -> None:
        """Produce to each node until it returns `code`. Success means that both have the record."""
        for index, node in enumerate(nodes):
            data = PartitionProduceData(index=index, records=build_batch([(-1, None, b"x", ())]))
            topics = [TopicProduceData(name=topic, partition_data=[data])]
            request = ProduceRequest(acks=-1, timeout_ms=10_000, topic_data=topics)
            await self.wait_for_response(
                node, request, lambda r: r.responses[0].partition_responses[0].error_code == code
            )


def granting(prefix: str) -> CreateAclsRequest:
    creation = AclCreation(
        resource_type=ResourceType.TOPIC,
        resource_name=prefix,
        resource_pattern_type=PatternType.PREFIXED,
        principal="User:alice",
        host="127.0.0.1",
        operation=AclOperation.ALL,
        permission_type=PermissionType.ALLOW,
    )
    return CreateAclsRequest(creations=[creation])


def revoking(topic: str) -> DeleteAclsRequest:
    covering = DeleteAclsFilter(
        resource_type_filter=ResourceType.TOPIC,
        resource_name_filter=topic,
        pattern_type_filter=PatternType.MATCH,
        principal_filter=None,
        host_filter=None,
        operation=AclOperation.ANY,
        permission_type=PermissionType.ANY,
    )
    return DeleteAclsRequest(filters=[covering])


@pytest.mark.parametrize("kinds", KINDS.values(), ids=KINDS)
async def test_acls_created_on_either_node_are_enforced_on_both(
    kinds: list[Software], tmp_path: Path
) -> None:
    root = Identity("CN=root")
    cluster = secured_cluster(tmp_path, kinds, root)
    admin, alice, nodes = User("admin", root), User("alice", root), list(cluster.nodes)
    try:
        for node in nodes:
            node.spawn()
        for node in nodes:
            await admin.wait_for_response(
                node, MetadataRequest(), lambda answer: len(answer.brokers) == 2
            )
        for here, there in (nodes, nodes[::-1]):
            prefix = f"of-{here.node_id}."
            topic = f"{prefix}orders"
            assert (await alice.ask(there, granting(prefix), 3)).results[
                0
            ].error_code == ErrorCode.CLUSTER_AUTHORIZATION_FAILED
            assert await alice.create(there, topic) == ErrorCode.TOPIC_AUTHORIZATION_FAILED
            assert (await admin.ask(here, granting(prefix), 3)).results[
                0
            ].error_code == ErrorCode.NONE
            await alice.wait_for_response(
                nodes[0],
                MetadataRequest(
                    topics=[MetadataRequestTopic(name=topic)], allow_auto_topic_creation=False
                ),
                lambda answer: answer.topics[0].error_code == ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
            )
            assert await alice.create(there, topic) == ErrorCode.NONE
            await alice.wait_for_produce_result(nodes, topic, ErrorCode.NONE)
            (removed,) = (await admin.ask(there, revoking(topic), 3)).filter_results
            assert [each.resource_name for each in removed.matching_acls] == [prefix]
            await alice.wait_for_produce_result(nodes, topic, ErrorCode.TOPIC_AUTHORIZATION_FAILED)
    finally:
        cluster.kill()
