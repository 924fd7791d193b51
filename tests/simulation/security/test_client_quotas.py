"""Brokers enforce client quotas. These tests run in virtual time."""

import asyncio
import socket
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from itertools import count
from typing import Any

import pytest
from harness.sdk.consumer_scenario import World, scenario, take

from minikafka.channel.channel import Channel
from minikafka.channel.connector import open_channel
from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages.create_topics import (
    CreatableTopic,
    CreateTopicsRequest,
    CreateTopicsResponse,
)
from minikafka.protocol.messages.fetch import (
    FetchPartition,
    FetchRequest,
    FetchResponse,
    FetchTopic,
)
from minikafka.protocol.messages.list_offsets import ListOffsetsRequest, ListOffsetsResponse
from minikafka.protocol.messages.metadata import MetadataRequest, MetadataResponse
from minikafka.protocol.messages.update_features import (
    UpdateFeaturesRequest,
    UpdateFeaturesResponse,
)
from minikafka.runtime.clock import WallClock
from minikafka.sim.loop import SimLoop
from minikafka_client import Admin, BrokerError, NewTopic, Producer

SLOW = "slow"
THREE_SAMPLES = {"quota.window.num": "3"}


def now() -> float:
    return asyncio.get_running_loop().time()


async def limit(world: World, client_id: str | None = SLOW, **quotas: float | None) -> None:
    await world.admin.alter_client_quotas({"client-id": client_id}, quotas)
    await asyncio.sleep(1)


async def fill(world: World, records: int, size: int, **options: Any) -> float:
    """Send numbered records, one per batch, and return the elapsed seconds."""
    began = now()
    async with Producer(world.bootstrap, batch_bytes=1, **options) as producer:
        await producer.send_many(world.name, [b"%*d" % (size, n) for n in range(records)])
        assert producer.metrics()["record-retry-total"] == 0
    return now() - began


@asynccontextmanager
async def throttle_ignoring_client(world: World) -> AsyncIterator[Channel]:
    """Open a connection that ignores the throttle time in responses."""
    host, port = world.bootstrap.split(",")[0].split(":")
    channel = await open_channel(host, int(port), client_id=SLOW, timeout_s=30)
    yield channel
    channel.close()


@pytest.mark.parametrize("acks", ["all", 1, 0])
@scenario(simulated="1", settings=THREE_SAMPLES)
async def test_producer_is_throttled_to_its_quota(world: World, acks: Any) -> None:
    await world.create()
    await limit(world, producer_byte_rate=10_000)
    options = {"client_id": SLOW, "acks": acks, "close_timeout_ms": 60_000}
    if acks:  # The throttle time exceeds this timeout.
        options["request_timeout_ms"] = 400
    assert 12 < await fill(world, 40, 5000, **options) < 22
    assert await take(await world.consumer(), 40) == list(range(40))
    assert await fill(world, 40, 5000) < 2
    await limit(world, producer_byte_rate=None)
    assert await fill(world, 40, 5000, **options) < 2


@pytest.mark.parametrize("size", [5000, 50_000], ids=["small batches", "batches above the quota"])
@scenario(simulated="1", settings=THREE_SAMPLES)
async def test_throttled_consumer_receives_every_record(world: World, size: int) -> None:
    records = 200_000 // size
    await world.create()
    await fill(world, records, size)
    await limit(world, consumer_byte_rate=10_000)
    began = now()
    consumer = await world.consumer(client_id=SLOW, request_timeout_ms=400)
    assert await take(consumer, records) == list(range(records))
    assert 9 <= now() - began < 60  # As in Kafka, a full response needs an empty quota window.
    assert consumer.metrics()["throttle-time-total"] > 5000


@scenario(simulated="1", settings=THREE_SAMPLES)
async def test_fetch_session_later_receives_data_withheld_by_throttling(world: World) -> None:
    await world.create()
    await fill(world, 10, 5000)
    await world.admin.create_partitions(world.name, 2)
    await limit(world, consumer_byte_rate=10_000)

    async def fetch(offsets: list[int], **session: int) -> FetchResponse:
        wanted = [
            FetchPartition(partition=index, fetch_offset=offset, partition_max_bytes=16_000)
            for index, offset in enumerate(offsets)
        ]
        topics = [FetchTopic(topic=world.name, partitions=wanted)] if wanted else []
        return await channel.call(
            FetchRequest(topics=topics, **session), FetchResponse, 30, at_most=12
        )

    async with throttle_ignoring_client(world) as channel:
        session_id = (await fetch([0], session_epoch=0)).session_id
        began = now()
        withheld = await fetch([3, 0], session_id=session_id, session_epoch=1)
        assert (withheld.responses, withheld.session_id) == ([], session_id)
        assert now() - began < 0.2
        assert 900 < withheld.throttle_time_ms <= 1200
        unopened = await fetch([3], session_epoch=0)
        assert now() - began > 0.9
        assert (unopened.responses, unopened.session_id) == ([], 0)
        await asyncio.sleep(3)
        (topic,) = (await fetch([], session_id=session_id, session_epoch=2)).responses
        has_records = {each.partition_index: bool(each.records) for each in topic.partitions}
        assert has_records == {0: True, 1: False}


@scenario(simulated="3")
async def test_replication_is_exempt_from_default_quota(world: World) -> None:
    await world.admin.create_topic(NewTopic(world.name, 1, 3, {"min.insync.replicas": 3}))
    await limit(world, None, consumer_byte_rate=1)
    assert await fill(world, 20, 5000) < 5


@scenario(simulated="3")
async def test_offset_lookups_of_brokers_are_exempt_from_default_quota(
    world: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    await limit(world, None, request_percentage=0.001)
    monkeypatch.setattr(WallClock, "now_ns", count(step=10**6).__next__)
    asking, asked = world.nodes[:2]
    channels, answers = asking.broker._server._services.channels, asyncio.Queue()
    async with throttle_ignoring_client(world) as channel:
        for _ in range(3):
            request = ListOffsetsRequest(replica_id=-1)
            of_client = await channel.call(request, ListOffsetsResponse, 30)
            channels.send(asked.settings.node_id, request, answers.put_nowait)
            assert (await answers.get()).throttle_time_ms == 0
    assert of_client.throttle_time_ms > 0


@pytest.mark.parametrize(
    "api", [(MetadataRequest, MetadataResponse), (UpdateFeaturesRequest, UpdateFeaturesResponse)]
)
@scenario(simulated="1")
async def test_request_quota_throttles_for_at_most_one_sample(
    world: World, api: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    ticks = count(step=20_000_000)  # A simulated request would otherwise take no time.
    monkeypatch.setattr(WallClock, "now_ns", lambda _: next(ticks))
    await limit(world, request_percentage=1)
    async with throttle_ignoring_client(world) as channel:
        began = now()
        answers = [await channel.call(api[0](), api[1], 30) for _ in range(10)]
    throttle_ms = [answer.throttle_time_ms for answer in answers]
    assert (throttle_ms[:4], max(throttle_ms)) == ([0] * 4, 1000)
    assert now() - began == pytest.approx(sum(throttle_ms[:-1]) / 1000, abs=0.5)


@pytest.mark.parametrize("through", ["1", "3"])
def test_controller_mutation_quota(request: pytest.FixtureRequest, through: str) -> None:
    window = {"controller.quota.window.num": "2", "controller.quota.window.size.seconds": "3"}
    scenario(simulated=through, settings=window)(mutations)(request)


async def mutations(world: World) -> None:
    """Check the controller mutation quota, whose token bucket holds six partitions."""

    async def create(name: str, partitions: int, version: int) -> tuple[int, int]:
        topic = CreatableTopic(name=name, num_partitions=partitions, replication_factor=1)
        request = CreateTopicsRequest(topics=[topic])
        answer = await channel.call(request, CreateTopicsResponse, 60, at_most=version)
        return answer.topics[0].error_code, round(answer.throttle_time_ms / 1000)

    await limit(world, controller_mutation_rate=1)
    async with throttle_ignoring_client(world) as channel:
        assert await create("overdraws", 16, 7) == (ErrorCode.NONE, 0)
        assert await create("refused", 1, 7) == (ErrorCode.THROTTLING_QUOTA_EXCEEDED, 10)
        assert await create("of an old client", 5, 5) == (ErrorCode.INVALID_TOPIC_EXCEPTION, 0)
        assert await create("old", 5, 5) == (
            ErrorCode.NONE,
            5,
        )  # The connection was muted until now.
    await world.admin.create_topic(NewTopic("of-another", 20, 1))
    async with Admin(world.bootstrap, client_id=SLOW) as admin:
        began = now()
        await admin.create_partitions("old", 15)
        await admin.delete_topic("overdraws")
        await admin.delete_topic("old")
        assert now() - began == pytest.approx(5 + 10 + 16, abs=3)


@scenario(simulated="1")
async def test_quota_of_an_unknown_host_can_only_be_removed(world: World) -> None:
    async def fail(*args: Any, **options: Any) -> None:
        raise socket.gaierror

    host, rate = {"ip": "gone"}, "connection_creation_rate"
    await world.admin.alter_client_quotas(host, {rate: 5})
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(SimLoop, "getaddrinfo", fail)
        with pytest.raises(BrokerError, match="not a valid IP or resolvable host"):
            await world.admin.alter_client_quotas(host, {rate: 6})
        await world.admin.alter_client_quotas(host, {rate: None})
    assert not await world.admin.describe_client_quotas(host)
