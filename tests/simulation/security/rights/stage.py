"""Simulated nodes with an authorizer, a super user as operator, and users that authenticate with
SASL.
"""

import asyncio
from functools import wraps
from inspect import Signature, signature

from harness.waiting import eventually

from minikafka.channel.connector import open_channel
from minikafka.channel.sasl_login import log_in
from minikafka.channel.sasl_mechanisms import plain
from minikafka.protocol.acls import CLUSTER_NAME, PatternType, PermissionType, ResourceType
from minikafka.protocol.apis import response_class
from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages.create_acls import AclCreation, CreateAclsRequest
from minikafka.protocol.messages.create_topics import CreatableTopic, CreateTopicsRequest
from minikafka.protocol.messages.delete_acls import DeleteAclsFilter, DeleteAclsRequest
from minikafka.protocol.messages.produce import (
    PartitionProduceData,
    ProduceRequest,
    TopicProduceData,
)
from minikafka.records.builder import build_batch
from minikafka.server.settings.keys.authorizer import STANDARD_AUTHORIZER
from minikafka.sim.cluster.topologies import SASL_PORT, TOPOLOGIES, make_nodes, sasl_plain_settings
from minikafka.sim.loop import simulation
from minikafka.sim.node import PORT, BrokerNode

USERS = ("alice", "bob")
CONTROLLER_SASL_PORT = SASL_PORT + 1
SETTINGS = {
    "authorizer.class.name": STANDARD_AUTHORIZER,
    "super.users": "User:somebody; User:ANONYMOUS",
    "offsets.topic.num.partitions": "1",
    "offsets.topic.replication.factor": "1",
    "transaction.state.log.num.partitions": "1",
    "transaction.state.log.replication.factor": "1",
    "transaction.state.log.min.isr": "1",
    "group.initial.rebalance.delay.ms": "0",
}
_ALONE = {
    "listeners": f"PLAINTEXT://b1:{PORT},CONTROLLER://b1:{PORT + 1},LOGIN://b1:{SASL_PORT},"
    f"TOOLS://b1:{CONTROLLER_SASL_PORT}",
    "controller.listener.names": "CONTROLLER,TOOLS",
    "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,"
    "LOGIN:SASL_PLAINTEXT,TOOLS:SASL_PLAINTEXT",
    **sasl_plain_settings("LOGIN", USERS),
    **sasl_plain_settings("TOOLS", USERS),
}
_TIMEOUT_S = 100


def acl(user, right, name=CLUSTER_NAME, *, prefix=False, deny=False):
    return AclCreation(
        resource_type=right.resource_type,
        resource_name=CLUSTER_NAME if right.resource_type is ResourceType.CLUSTER else name,
        resource_pattern_type=PatternType.PREFIXED if prefix else PatternType.LITERAL,
        principal=f"User:{user}",
        host="*",
        operation=right.operation,
        permission_type=PermissionType.DENY if deny else PermissionType.ALLOW,
    )


def producing(*topics, acks=-1, **fields):
    data = [PartitionProduceData(records=build_batch([(-1, None, b"x", ())]))]
    topic_data = [TopicProduceData(name=name, partition_data=data) for name in topics]
    return ProduceRequest(acks=acks, timeout_ms=1000, topic_data=topic_data, **fields)


def creating(*topics):
    return CreateTopicsRequest(
        topics=[
            CreatableTopic(name=name, num_partitions=1, replication_factor=1) for name in topics
        ]
    )


def deleting(*acls):
    filters = [
        DeleteAclsFilter(
            resource_type_filter=each.resource_type,
            resource_name_filter=each.resource_name,
            pattern_type_filter=each.resource_pattern_type,
            principal_filter=each.principal,
            host_filter=each.host,
            operation=each.operation,
            permission_type=each.permission_type,
        )
        for each in acls
    ]
    return DeleteAclsRequest(filters=filters)


class Client:
    def __init__(self, channel):
        self.channel = channel

    async def ask(self, request, version=None):
        version = self.channel.version_of(request.api_key) if version is None else version
        kind = response_class(request.api_key)
        return await self.channel.call_version(request, kind, version, _TIMEOUT_S)


class Stage:
    def __init__(self, nodes):
        self.nodes = {node.machine.name: node for node in nodes}

    async def start(self, *machines):
        nodes = [self.nodes[name] for name in machines or self.nodes]
        for node in nodes:
            node.start()

        def are_serving():
            assert not any(node.failure for node in nodes)
            return all(node.is_serving for node in nodes)

        await eventually(are_serving, timeout_s=_TIMEOUT_S, interval_s=0.05)

    async def connect(self, user=None, host="b1", port=None):
        """Connect as `user`, or as the operator if `user` is None."""
        port = port or (SASL_PORT if user else PORT)
        channel = await open_channel(host, port, client_id="test", timeout_s=_TIMEOUT_S)
        if user:
            await log_in(channel, "PLAIN", plain(user, user), _TIMEOUT_S)
        return Client(channel)

    async def operate(self, request, version=None):
        """Send a request as the operator, and give all nodes time to apply its changes."""
        operator = await self.connect()
        response = await operator.ask(request, version)
        operator.channel.close()
        await asyncio.sleep(0.1)
        return response

    async def grant(self, *acls):
        response = await self.operate(CreateAclsRequest(creations=list(acls)))
        assert [result.error_code for result in response.results] == [ErrorCode.NONE] * len(acls)

    async def revoke(self, *acls):
        response = await self.operate(deleting(*acls))
        assert [len(result.matching_acls) for result in response.filter_results] == [1] * len(acls)

    def image(self, machine="b1"):
        return self.nodes[machine].broker.quorum.image


def simulated(topology=None, settings=None, *, started=True):
    """Return a decorator that runs `async def test(stage, ...)` in virtual time.

    The test gets a single node, or a cluster if `topology` is given.
    """
    settings = SETTINGS | (settings or {})

    def decorate(test):
        @wraps(test)
        def run(**arguments):
            with simulation(1) as loop:
                if topology is None:
                    nodes = [BrokerNode(loop, "b1", _ALONE | settings)]
                else:
                    plans = TOPOLOGIES[topology]
                    nodes = make_nodes(loop, plans, settings, dynamic_voters=False, users=USERS)
                stage = Stage(nodes)

                async def play():
                    if started:
                        await stage.start()
                    await test(stage, **arguments)

                loop.run_until_complete(loop.machine("client").start(play))

        run.__signature__ = Signature(list(signature(test).parameters.values())[1:])
        return run

    return decorate
