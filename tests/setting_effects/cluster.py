"""The cluster that a probe uses to send requests, read files and measure time."""

import asyncio
from contextlib import contextmanager

from harness.waiting import eventually

from minikafka.channel.connector import Connector
from minikafka.channel.errors import ChannelError
from minikafka.protocol.apis import response_class
from minikafka.protocol.messages import describe_quorum
from minikafka.protocol.messages.find_coordinator import FindCoordinatorRequest
from minikafka.protocol.messages.metadata import MetadataRequest, MetadataRequestTopic
from minikafka.protocol.messages.produce import (
    PartitionProduceData,
    ProduceRequest,
    TopicProduceData,
)
from minikafka.records.builder import build_batch
from minikafka.runtime.clock import WallClock
from minikafka.server.settings.dynamic import is_per_broker
from minikafka_client import Admin, NewTopic
from minikafka_client.admin.types import ResourceType

GROUP, TRANSACTION = 0, 1
METADATA_LOG = "__cluster_metadata-0"


class Cluster:
    """The nodes of one probe. Entering the context starts the nodes that are down.

    `name` is unique, and serves as the topic name, group id and transactional id.
    """

    def __init__(self, nodes, name, topic_defaults):
        self.nodes = dict(enumerate(nodes, 1))
        self.name = name
        self.slack_s = nodes[0].slack_s
        self.now_ms = WallClock().now_ms
        self.time = asyncio.get_running_loop().time
        self.admin = Admin(f"{nodes[0].host}:{nodes[0].port}")
        self._topic_defaults = topic_defaults

    async def __aenter__(self):
        await self.start()
        await self.admin.start()
        return self

    async def __aexit__(self, *_):
        await self.admin.close()

    async def start(self):
        for node in self.nodes.values():
            if node.is_down():
                node.kill()
                node.spawn()
        await self.until(self._is_up, 180)

    async def _is_up(self):
        try:
            return {len(await self.listed_brokers(n)) for n in self.nodes} == {len(self.nodes)}
        except ChannelError:
            return False

    async def stop(self, broker):
        self.nodes[broker].terminate()
        await self.until(self.nodes[broker].is_down)

    @contextmanager
    def paused(self, broker):
        self.nodes[broker].pause()
        try:
            yield
        finally:
            self.nodes[broker].resume()

    async def until(self, condition, at_most_s=30):
        """Call `eventually` with a timeout that includes the slack of real processes."""
        interval_s = min(at_most_s / 20, 0.5)
        await eventually(condition, timeout_s=at_most_s + self.slack_s, interval_s=interval_s)

    @contextmanager
    def takes(self, at_least_s, at_most_s=float("inf")):
        started = self.time()
        yield
        took_s = self.time() - started
        assert at_least_s <= took_s < at_most_s + self.slack_s, f"took {took_s:.2f} s"

    async def connect(self, broker=1, timeout_s=10, port=None):
        node = self.nodes[broker]
        return await Connector().open(
            node.host, port or node.port, client_id="probe", timeout_s=timeout_s
        )

    async def ask(self, request, version, broker=1, port=None):
        channel = await self.connect(broker, port=port)
        try:
            return await channel.call_version(request, response_class(request.api_key), version, 60)
        finally:
            channel.close()

    async def alter(self, settings):
        """Alter settings cluster-wide where that is allowed, and otherwise on each broker."""
        for resource, node in {"": self.nodes[1], **self.nodes}.items():
            expanded = node.expand(settings).items()
            part = {k: v for k, v in expanded if is_per_broker(k) == bool(resource)}
            if part:
                await self.admin.alter_configs(ResourceType.BROKER, resource, part)
        await asyncio.sleep(1 + self.slack_s)

    async def assert_described(self, settings):
        settings = self.nodes[1].expand(settings)
        told = await self.admin.describe_configs(ResourceType.BROKER, "1", keys=settings)
        for key in settings.keys() & told.keys():
            assert told[key].is_sensitive or told[key].value == settings[key], told[key]

    async def create_topic(self, replicas=(1,), partitions=1, **configs):
        own = {key.replace("_", "."): str(value) for key, value in configs.items()}
        assignments = dict.fromkeys(range(partitions), replicas)
        topic = NewTopic(self.name, configs=self._topic_defaults | own, assignments=assignments)
        await self.admin.create_topic(topic)
        await asyncio.sleep(1)

    async def partition(self):
        request = MetadataRequest(topics=[MetadataRequestTopic(name=self.name)])
        return (await self.ask(request, 9)).topics[0].partitions[0]

    async def quorum(self):
        topic = describe_quorum.DescribeQuorumRequestTopicData(
            topic_name="__cluster_metadata",
            partitions=[describe_quorum.DescribeQuorumRequestPartitionData()],
        )
        response = await self.ask(describe_quorum.DescribeQuorumRequest(topics=[topic]), 2)
        return response.topics[0].partitions[0]

    async def topic_config(self, topic, key):
        return (await self.admin.describe_configs(ResourceType.TOPIC, topic))[key].value

    async def produce(
        self, value=b"value", *, key=None, age_s=0, acks=1, broker=1, version=12, **header
    ):
        """Produce one record and return the error code."""
        batch = build_batch([(self.now_ms() - age_s * 1000, key, value, ())], **header)
        data = TopicProduceData(
            name=self.name, partition_data=[PartitionProduceData(records=batch)]
        )
        request = ProduceRequest(acks=acks, timeout_ms=40_000, topic_data=[data])
        request.transactional_id = self.name if header.get("transactional") else None
        response = await self.ask(request, version, broker)
        return response.responses[0].partition_responses[0].error_code

    async def coordinator(self, key_type):
        """Return the coordinator's node id, after giving it time to load its partition."""
        request = FindCoordinatorRequest(key=self.name, key_type=key_type)

        async def is_found():
            return not (await self.ask(request, 3)).error_code

        await self.until(is_found)
        await asyncio.sleep(2)
        return (await self.ask(request, 3)).node_id

    def files(self, suffix, directory=None, broker=1):
        """Return the paths with this suffix in a log directory, by default that of the probe's
        topic.
        """
        directory = directory or f"{self.name}-0"
        names = sorted(self.nodes[broker].names(directory))
        return [f"{directory}/{name}" for name in names if name.endswith(suffix)]

    def snapshot_offset(self, broker):
        """Return the end offset of a node's newest metadata snapshot, or 0 if it has none."""
        paths = self.files(".checkpoint", METADATA_LOG, broker)
        return max((int(path.partition("/")[2][:20]) for path in paths), default=0)

    def has_first_metadata(self, broker):
        return bool(self.files(f"{0:020}.log", METADATA_LOG, broker))

    def log(self, broker=1):
        """Return the concatenated segments of the probe's topic."""
        return b"".join(map(self.nodes[broker].read, self.files(".log", broker=broker)))

    async def listed_brokers(self, broker=1):
        return (await self.ask(MetadataRequest(topics=[]), 9, broker)).brokers
