"""Share group workers that send raw ShareFetch and ShareAcknowledge requests.

A partition leader does not check group membership, so these workers never join the group. The share
partitions are initialized directly at the share coordinator instead.
"""

import asyncio
import inspect
from collections.abc import Callable, Mapping, Sequence
from itertools import count
from typing import Any

from harness.sdk.consumer_scenario import Body, World, scenario
from harness.waiting import eventually
from minikafka.channel.channel import Channel
from minikafka.channel.connector import open_channel
from minikafka.protocol.apis import ApiKey, response_class
from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages import initialize_share_group_state as initialize
from minikafka.protocol.messages import read_share_group_state_summary as summary
from minikafka.protocol.messages import share_acknowledge, share_fetch
from minikafka.protocol.messages import write_share_group_state as write
from minikafka.protocol.messages.find_coordinator import FindCoordinatorRequest
from minikafka.protocol.messages.metadata import MetadataRequest, MetadataRequestTopic
from minikafka.protocol.types import ZERO_UUID, Message
from minikafka.records.batch import walk
from minikafka.server.broker_services.share.persister import COORDINATOR_UNAVAILABLE_ERRORS
from minikafka.server.broker_services.share.state_apis import STATE_APIS
from minikafka.server.coordinators.share.state import SharePartitionKey, StateBatch
from minikafka_client import Admin, NewTopic, Producer, ResourceType

Acknowledgement = tuple[int, int, int | list[int]]
"""An acknowledgement: the first offset, the last offset, and one type or a type per offset."""
Acquired = list[tuple[int, int, int]]
"""Acquired ranges, each with its first offset, last offset and delivery count."""

GAP, ACCEPT, RELEASE, REJECT, RENEW = range(5)
SETTINGS = {
    "share.coordinator.state.topic.num.partitions": "1",
    "share.coordinator.state.topic.replication.factor": "1",
    "share.coordinator.state.topic.min.isr": "1",
    "group.share.min.record.lock.duration.ms": "1000",
}


class Queue:
    """A topic and a share group with the same name. Leaving the context closes its connections."""

    def __init__(self, bootstrap: str, name: str) -> None:
        self.bootstrap = bootstrap
        self.name = name
        self.topic_id = ZERO_UUID
        self._channels: list[Channel] = []
        self._numbers = count()

    async def __aenter__(self) -> Queue:
        return self

    async def __aexit__(self, *_: object) -> None:
        for channel in self._channels:
            channel.close()

    async def create(
        self, topic: NewTopic | None = None, start_offset: int = 0, **configs: str | int
    ) -> None:
        """Create the topic and initialize its share partitions.

        `configs` are group configs, without the `share.` prefix and with underscores for dots.
        """
        async with Admin(self.bootstrap) as admin:
            await admin.create_topic(topic or NewTopic(self.name, 1))
        await self.configure(**configs)
        described = await eventually(self._describe, lambda found: found[1].partitions)
        self.topic_id = described[1].topic_id
        for index in range(len(described[1].partitions)):
            await self.initialize(start_offset, 1, index)

    async def configure(self, **configs: str | int) -> None:
        own = {f"share.{key.replace('_', '.')}": value for key, value in configs.items()}
        async with Admin(self.bootstrap) as admin:
            if own:
                await admin.alter_configs(ResourceType.GROUP, self.name, own)
        await asyncio.sleep(0.5)

    async def put(self, *sizes: int, partition: int = 0) -> None:
        """Produce one batch for each of the given record counts."""
        async with Producer(self.bootstrap) as producer:
            await producer.partitions(self.name)
            for size in sizes:
                await producer.send_many(self.name, [b"job"] * size, partition=partition)

    async def connect(self, host: str, port: int) -> Channel:
        self._channels.append(await open_channel(host, port, client_id="worker", timeout_s=30))
        return self._channels[-1]

    async def ask(self, request: Message, address: tuple[str, int] | None = None) -> Any:
        """Send a request to `address`, by default to the first bootstrap server."""
        host, port = address or self.bootstrap.split(",")[0].split(":")
        channel = await self.connect(host, int(port))
        response = await channel.call(request, response_class(request.api_key), 60)
        channel.close()
        return response

    async def _describe(self) -> tuple[Any, Any]:
        metadata = await self.ask(MetadataRequest(topics=[MetadataRequestTopic(name=self.name)]))
        return metadata.brokers, metadata.topics[0]

    async def worker(self) -> Worker:
        """Return a new worker that is connected to the leader of the first partition."""
        brokers, topic = await self._describe()
        first = min(topic.partitions, key=lambda each: each.partition_index)
        (leader,) = (each for each in brokers if each.node_id == first.leader_id)
        channel = await self.connect(leader.host, leader.port)
        return Worker(self, f"worker-{next(self._numbers)}", channel)

    async def coordinator(self, partition: int = 0) -> Any:
        key = SharePartitionKey(self.name, self.topic_id, partition).coordinator_key
        request = FindCoordinatorRequest(key_type=2, coordinator_keys=[key])
        found = await eventually(
            lambda: self.ask(request), lambda r: not r.coordinators[0].error_code
        )
        return found.coordinators[0]

    async def ask_coordinator(self, api_key: ApiKey, data: Any) -> Any:
        """Send a state request to the share coordinator, and return the result for `data`'s
        partition.
        """
        api = STATE_APIS[api_key]
        topics = [api.topic(topic_id=self.topic_id, partitions=[data])]

        async def ask() -> Any:
            node = await self.coordinator(data.partition)
            request = api.request(group_id=self.name, topics=topics)
            return (await self.ask(request, (node.host, node.port))).results[0].partitions[0]

        return await eventually(
            ask, lambda result: result.error_code not in COORDINATOR_UNAVAILABLE_ERRORS
        )

    async def initialize(self, start_offset: int, state_epoch: int, partition: int = 0) -> None:
        data = initialize.PartitionData(
            partition=partition, state_epoch=state_epoch, start_offset=start_offset
        )
        await eventually(
            lambda: self.ask_coordinator(ApiKey.INITIALIZE_SHARE_GROUP_STATE, data),
            lambda result: not result.error_code,
        )

    async def store(self, start_offset: int, *batches: tuple[int, ...], **fields: Any) -> int:
        """Write the first partition's state as a previous leader would, and return the
        error code.
        """
        fields.setdefault("state_epoch", 1)
        data = write.PartitionData(start_offset=start_offset, **fields)
        data.state_batches = [write.StateBatch(**StateBatch(*each)._asdict()) for each in batches]
        return int((await self.ask_coordinator(ApiKey.WRITE_SHARE_GROUP_STATE, data)).error_code)

    async def finished(self) -> int:
        """Return how many offsets of the first partition the coordinator has stored as finished."""
        stored = await self.ask_coordinator(
            ApiKey.READ_SHARE_GROUP_STATE_SUMMARY, summary.PartitionData()
        )
        return int(stored.start_offset + stored.delivery_complete_count)


class Worker:
    """A worker with one share session. `response` is the last response that it received."""

    def __init__(self, queue: Queue, member_id: str, channel: Channel) -> None:
        self.queue = queue
        self.member_id = member_id
        self.channel = channel
        self.epoch = 0
        self.response: Any = None

    @property
    def partitions(self) -> list[Any]:
        """The partitions in the last response."""
        return [each for topic in self.response.responses for each in topic.partitions]

    @property
    def carried(self) -> list[int]:
        """The base offsets of the batches in the last response."""
        return [h.base_offset for each in self.partitions for _, h in walk(each.records)]

    async def fetch(
        self, *acks: Acknowledgement, partitions: Sequence[int] = (0,), **fields: Any
    ) -> Acquired:
        """Send one ShareFetch and return the acquired ranges, merging equal adjacent ones."""
        batches = _batches(share_fetch, acks)
        named = [
            share_fetch.FetchPartition(partition_index=index, acknowledgement_batches=batches)
            for index in partitions
        ]
        usual = {"max_wait_ms": 300, "min_bytes": 1, "max_records": 500, "batch_size": 500}
        topics = [share_fetch.FetchTopic(topic_id=self.queue.topic_id, partitions=named)]
        await self._ask(share_fetch.ShareFetchRequest, usual | {"topics": topics} | fields)
        acquired: Acquired = []
        for each in (each for found in self.partitions for each in found.acquired_records):
            first = each.first_offset
            if acquired and acquired[-1][1:] == (first - 1, each.delivery_count):
                first = acquired.pop()[0]
            acquired.append((first, each.last_offset, each.delivery_count))
        return acquired

    async def take(self, **fields: Any) -> Acquired:
        """Fetch until some records are acquired, and return their ranges."""
        return await eventually(lambda: self.fetch(**fields))

    async def acknowledge(self, *acks: Acknowledgement, **fields: Any) -> ErrorCode:
        """Send one ShareAcknowledge for the first partition.

        Return the response's top-level error, or else the partition's error.
        """
        named = share_acknowledge.AcknowledgePartition(
            acknowledgement_batches=_batches(share_acknowledge, acks)
        )
        topic = share_acknowledge.AcknowledgeTopic(topic_id=self.queue.topic_id, partitions=[named])
        await self._ask(share_acknowledge.ShareAcknowledgeRequest, {"topics": [topic]} | fields)
        return ErrorCode(self.response.error_code or self.partitions[0].error_code)

    async def _ask(self, kind: type[Message], fields: dict[str, Any]) -> None:
        own = {"group_id": self.queue.name, "member_id": self.member_id}
        fields = own | {"share_session_epoch": self.epoch} | fields
        self.response = await self.channel.call(kind(**fields), response_class(kind.api_key), 60)
        if not self.response.error_code:
            self.epoch = fields["share_session_epoch"] + 1


def _batches(messages: Any, acks: Sequence[Acknowledgement]) -> list[Any]:
    return [
        messages.AcknowledgementBatch(
            first_offset=first,
            last_offset=last,
            acknowledge_types=types if isinstance(types, list) else [types],
        )
        for first, last, types in acks
    ]


def queue_scenario(
    *, simulated: str | None = None, settings: Mapping[str, str] | None = None
) -> Callable[[Body], Callable[..., None]]:
    """Work like `scenario`, for a function `async def body(queue, world, ...)`."""

    def decorate(body: Body) -> Callable[..., None]:
        async def with_queue(world: World, **fixtures: object) -> None:
            async with Queue(world.bootstrap, world.name) as queue:
                await body(queue, world, **fixtures)

        _, *parameters = inspect.signature(body).parameters.values()
        vars(with_queue)["__signature__"] = inspect.Signature(parameters)
        return scenario(simulated=simulated, settings={**SETTINGS, **(settings or {})})(with_queue)

    return decorate
