"""The clients in the simulation of ACLs: a super user that keeps changing the ACLs, and ordinary
users that keep sending requests even when they are denied.
"""

import asyncio
from collections.abc import Sequence
from contextlib import suppress
from typing import Final

from minikafka.channel.channel import Channel
from minikafka.channel.connector import open_channel
from minikafka.channel.errors import ChannelError
from minikafka.channel.sasl_login import log_in
from minikafka.channel.sasl_mechanisms import plain
from minikafka.protocol.acls import AclOperation, PatternType, PermissionType, ResourceType
from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.protocol.messages import incremental_alter_configs as configs
from minikafka.protocol.messages.create_acls import AclCreation, CreateAclsRequest
from minikafka.protocol.messages.create_topics import CreatableTopic, CreateTopicsRequest
from minikafka.protocol.messages.delete_acls import DeleteAclsFilter, DeleteAclsRequest
from minikafka.protocol.messages.fetch import (
    FetchPartition,
    FetchRequest,
    FetchResponse,
    FetchTopic,
)
from minikafka.protocol.messages.produce import (
    PartitionProduceData,
    ProduceRequest,
    ProduceResponse,
    TopicProduceData,
)
from minikafka.protocol.types import Message
from minikafka.records.builder import build_batch
from minikafka.server.metadata.image import TOPIC_RESOURCE
from minikafka.sim.cluster.cluster import SimCluster
from minikafka.sim.cluster.parameters import pick
from minikafka.sim.cluster.topologies import SASL_PORT
from minikafka.sim.rights.checker import Attempt, AuthorizationChecker
from minikafka.sim.transactions.client import Call, ProtocolClient, Route

TOPICS: Final = ("shop.cards", "shop.orders", "wages")
OPERATIONS: Final = (AclOperation.WRITE, AclOperation.READ, AclOperation.ALTER_CONFIGS)
_PATTERNS: Final = (
    *((PatternType.LITERAL, name) for name in (*TOPICS, "*")),
    *((PatternType.PREFIXED, name) for name in ("s", "shop.", "shop.o")),
)
_USUAL_ACL_COUNT: Final = 4
_TIMEOUT_S: Final = 1.0
_DENIED: Final = ErrorCode.TOPIC_AUTHORIZATION_FAILED


class _Client:
    """The base class of the clients in the simulation of ACLs, which send one request after
    another, with random pauses, until they are stopped.
    """

    def __init__(self, cluster: SimCluster, name: str, pause_s: float) -> None:
        self.name = name
        self._cluster = cluster
        self._pause_s = pause_s
        self._random = cluster.loop.stream(f"client {name}").random
        self._is_stopped = False

    def stop(self) -> None:
        self._is_stopped = True

    async def run(self) -> None:
        while not self._is_stopped:
            await self._step()
            await asyncio.sleep(0.001 + self._pause_s * self._random())

    async def _step(self) -> None:
        raise NotImplementedError

    def _any[Item](self, items: Sequence[Item]) -> Item:
        return pick(self._random, items)


class Operator(_Client):
    """A simulated super user that creates and deletes random ACLs.

    It ignores the responses, because the authorization checks read the resulting ACLs from the
    metadata log.
    """

    def __init__(self, cluster: SimCluster, name: str) -> None:
        super().__init__(cluster, name, pause_s=0.6)
        self._client = ProtocolClient(cluster, self.name)

    async def create_topics(self) -> None:
        while missing := [
            name for name in TOPICS if name not in self._cluster.metadata.image.topics
        ]:
            topics = [
                CreatableTopic(name=name, num_partitions=1, replication_factor=-1)
                for name in missing
            ]
            await self._try(CreateTopicsRequest(topics=topics), 7)
            await asyncio.sleep(self._pause_s)

    async def _step(self) -> None:
        acls = list(self._cluster.metadata.image.acls.values())
        if self._random() * 2 * _USUAL_ACL_COUNT < len(acls):
            acl = self._any(acls)
            wanted = DeleteAclsFilter(
                resource_type_filter=acl.resource_type,
                resource_name_filter=acl.resource_name,
                pattern_type_filter=acl.pattern_type,
                principal_filter=acl.principal,
                host_filter=None,
                operation=AclOperation.ANY,
                permission_type=acl.permission_type,
            )
            await self._try(DeleteAclsRequest(filters=[wanted]), 3)
            return
        pattern_type, name = self._any(_PATTERNS)
        creation = AclCreation(
            resource_type=ResourceType.TOPIC,
            resource_name=name,
            resource_pattern_type=pattern_type,
            principal=f"User:{self._any([*self._cluster.parameters.users, '*'])}",
            host="*",
            operation=self._any([*OPERATIONS, AclOperation.ALL, AclOperation.ALL]),
            permission_type=PermissionType.DENY if self._random() < 0.2 else PermissionType.ALLOW,
        )
        await self._try(CreateAclsRequest(creations=[creation]), 3)

    async def _try(self, request: Message, version: int) -> None:
        # A failed request is not retried. The next step draws a new one.
        with suppress(KafkaError):
            await self._client.call_once(Call(None, request, version, lambda response: 0))


class Tenant(_Client):
    """An authenticated user that sends requests to leaders and to other brokers, and reuses fetch
    sessions.
    """

    def __init__(self, cluster: SimCluster, name: str, checker: AuthorizationChecker) -> None:
        super().__init__(cluster, name, pause_s=0.1)
        self._checker = checker
        self._leader_of = ProtocolClient(cluster, name).leader_of
        self._channels: dict[int, Channel] = {}
        self._sessions: dict[int, tuple[int, int]] = {}
        self._count = 0

    async def _step(self) -> None:
        topic, operation = self._any(TOPICS), self._any([*OPERATIONS, *OPERATIONS[:2]])
        broker_id = self._leader_of(Route(topic, 0))
        if broker_id < 0 or self._random() < 0.3:
            broker_id = self._any(list(self._cluster.metadata.image.brokers))
        self._count += 1
        try:
            channel = await self._channel(broker_id)
            attempt = Attempt(self.name, operation, topic, self._checker.known_to(broker_id))
            if operation == AclOperation.WRITE:
                await self._write(channel, attempt)
            elif operation == AclOperation.READ:
                await self._read(channel, broker_id, attempt)
            else:
                await self._alter(channel, attempt)
        except ChannelError:
            if (broken := self._channels.pop(broker_id, None)) is not None:
                broken.close()

    async def _channel(self, broker_id: int) -> Channel:
        if broker_id not in self._channels:
            host = self._cluster.nodes[broker_id].machine.address
            channel = await open_channel(host, SASL_PORT, client_id=self.name, timeout_s=_TIMEOUT_S)
            self._channels[broker_id] = channel
            await log_in(channel, "PLAIN", plain(self.name, self.name), _TIMEOUT_S)
        return self._channels[broker_id]

    async def _write(self, channel: Channel, attempt: Attempt) -> None:
        value = f"{self.name}-{self._count}".encode()
        self._checker.sent[value] = attempt
        data = PartitionProduceData(index=0, records=build_batch([(-1, None, value, ())]))
        topics = [TopicProduceData(name=attempt.topic, partition_data=[data])]
        request = ProduceRequest(acks=-1, timeout_ms=500, topic_data=topics)
        response = await channel.call_version(request, ProduceResponse, 12, _TIMEOUT_S)
        code = response.responses[0].partition_responses[0].error_code
        if code == _DENIED:
            self._checker.refused.add(value)
        self._check(attempt, code)

    async def _read(self, channel: Channel, broker_id: int, attempt: Attempt) -> None:
        """Fetch all topics from their first offset. Later requests in the same fetch session do not
        list the topics again.
        """
        session_id, epoch = self._sessions.pop(broker_id, (0, 0))
        partitions = [FetchPartition(partition=0, partition_max_bytes=100)]
        topics = [] if epoch else [FetchTopic(topic=name, partitions=partitions) for name in TOPICS]
        request = FetchRequest(
            max_wait_ms=50, min_bytes=1, session_id=session_id, session_epoch=epoch, topics=topics
        )
        response = await channel.call_version(request, FetchResponse, 12, _TIMEOUT_S)
        if response.session_id:
            self._sessions[broker_id] = response.session_id, epoch + 1
        for topic in response.responses:
            self._check(attempt._replace(topic=topic.topic), topic.partitions[0].error_code)

    async def _alter(self, channel: Channel, attempt: Attempt) -> None:
        """Alter a topic config, which the controller authorizes.

        A controller that can commit the change knows all ACLs that were committed earlier.
        """
        attempt = attempt._replace(offset=self._cluster.metadata.end_offset - 1)
        change = configs.AlterableConfig(
            name="max.message.bytes", value=str(100_000 + int(1e9 * self._random()))
        )
        resource = configs.AlterConfigsResource(
            resource_type=TOPIC_RESOURCE, resource_name=attempt.topic, configs=[change]
        )
        request = configs.IncrementalAlterConfigsRequest(resources=[resource])
        response = await channel.call(request, configs.IncrementalAlterConfigsResponse, _TIMEOUT_S)
        if not response.responses[0].error_code:
            self._checker.allowed(attempt)

    def _check(self, attempt: Attempt, code: int) -> None:
        """Report to the authorization checker whether a request was allowed or denied, judging by
        its error code.

        Brokers check authorization first, so any code other than `TOPIC_AUTHORIZATION_FAILED` means
        that the request was allowed.
        """
        if code == _DENIED:
            self._checker.denied(attempt)
        else:
            self._checker.allowed(attempt)
