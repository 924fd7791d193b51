"""`request_percentage` counts each time slice of a request once, and none of its waits.

The clock advances only in the function that a test declares to be slow. A quota of 10% allows a
burst of one second.
"""

import asyncio
from collections.abc import Callable, Iterator
from typing import Any

import pytest
from harness.waiting import eventually
from unit.api.serving import CapturedExchange, frame_of

from minikafka.protocol.messages.alter_configs import AlterConfigsRequest, AlterConfigsResource
from minikafka.protocol.messages.delete_records import (
    DeleteRecordsPartition,
    DeleteRecordsRequest,
    DeleteRecordsTopic,
)
from minikafka.protocol.messages.describe_configs import (
    DescribeConfigsRequest,
    DescribeConfigsResource,
)
from minikafka.protocol.messages.fetch import FetchPartition, FetchRequest, FetchTopic
from minikafka.protocol.messages.find_coordinator import FindCoordinatorRequest
from minikafka.protocol.messages.metadata import MetadataRequest
from minikafka.protocol.messages.produce import (
    PartitionProduceData,
    ProduceRequest,
    TopicProduceData,
)
from minikafka.protocol.records.metadata import ClientQuotaRecord, EntityData
from minikafka.runtime.clock import WALL_TIME_NS
from minikafka.runtime.slices import slices_of
from minikafka.server.api.admin import alter_configs, configs, records_deletion
from minikafka.server.api.partitions import produce
from minikafka.server.dispatch import wide_requests
from minikafka.server.dispatch.merged_response import MergedResponse

COUNT = 10
NAMES = [f"t{number}" for number in range(COUNT)]
DESCRIBE = DescribeConfigsRequest(
    resources=[DescribeConfigsResource(resource_type=2, resource_name=name) for name in NAMES]
)
ALTER = AlterConfigsRequest(
    resources=[AlterConfigsResource(resource_type=2, resource_name=name) for name in NAMES]
)
DELETE = DeleteRecordsRequest(
    topics=[DeleteRecordsTopic(name=name, partitions=[DeleteRecordsPartition()]) for name in NAMES]
)
PRODUCE = ProduceRequest(
    acks=1,
    topic_data=[TopicProduceData(name=n, partition_data=[PartitionProduceData()]) for n in NAMES],
)
WIDE = FindCoordinatorRequest(key_type=9, coordinator_keys=[str(each) for each in range(4000)])


class Clock:
    now_ns = 10**18

    def slow(self, function: Callable[..., Any], took_ms: int) -> Callable[..., Any]:
        """Return a function that takes `took_ms` in each of its first `COUNT` calls."""
        durations_ms = [took_ms] * COUNT

        def call(*arguments: Any, **options: Any) -> Any:
            self.now_ns += 10**6 * (durations_ms.pop() if durations_ms else 0)
            return function(*arguments, **options)

        return call

    def slow_steps(self, function: Callable[..., Any], took_ms: int) -> Callable[..., Any]:
        """Return a generator function that begins with `COUNT` steps of `took_ms`."""
        step = self.slow(lambda: None, took_ms)

        def steps(*arguments: Any) -> Any:
            for _ in range(COUNT):
                yield step()
            return (yield from function(*arguments))

        return steps


@pytest.fixture(autouse=True)
def clock() -> Iterator[Clock]:
    clock = Clock()
    before = WALL_TIME_NS.set(lambda: clock.now_ns)
    yield clock
    WALL_TIME_NS.reset(before)


class Exchange(CapturedExchange):
    class connection(CapturedExchange.connection):
        closed = False
        mute = unmute = staticmethod(lambda reason: None)


@pytest.fixture
async def limited(cluster: Any) -> Any:
    for name in NAMES:
        cluster.add_topic(name)
    entity = [EntityData(entity_type="client-id", entity_name="limited")]
    cluster.replay(ClientQuotaRecord(entity=entity, key="request_percentage", value=10.0))
    return cluster


def send(cluster: Any, request: Any, version: int, client_id: str = "limited") -> Exchange:
    exchange = Exchange(request, version)
    with slices_of(1e6):
        cluster.dispatcher.serve(exchange, frame_of(request, version, client_id))
    return exchange


async def is_throttled_after(cluster: Any, exchange: Exchange) -> bool:
    """Wait for a response, and return whether the limited client is now throttled."""
    await eventually(lambda: exchange.data or exchange.closed)
    assert not exchange.closed
    return send(cluster, MetadataRequest(topics=[]), 9).response.throttle_time_ms > 0


@pytest.mark.parametrize(("took_ms", "throttled"), [(99, False), (200, True)])
@pytest.mark.parametrize(
    ("asked", "version", "owner", "name", "slow"),
    [
        pytest.param(DESCRIBE, 4, configs, "_topic_configs", Clock.slow, id="generator"),
        pytest.param(PRODUCE, 9, produce, "_append_one", Clock.slow, id="produce"),
        pytest.param(DELETE, 2, records_deletion, "_delete", Clock.slow, id="delete records"),
        pytest.param(ALTER, 2, alter_configs, "_check", Clock.slow, id="alter configs"),
        pytest.param(WIDE, 4, wide_requests, "decode_in_steps", Clock.slow_steps, id="decoding"),
        pytest.param(
            WIDE, 4, wide_requests, "_prepare_for_splitting", Clock.slow_steps, id="split"
        ),
        pytest.param(WIDE, 4, MergedResponse, "add", Clock.slow_steps, id="merging"),
        pytest.param(WIDE, 4, MergedResponse, "finish", Clock.slow_steps, id="finishing"),
    ],
)
async def test_each_slice_is_charged_once(
    limited, clock, monkeypatch, asked, version, owner, name, slow, took_ms, throttled
) -> None:
    monkeypatch.setattr(owner, name, slow(clock, getattr(owner, name), took_ms))
    assert await is_throttled_after(limited, send(limited, asked, version)) == throttled


async def test_parts_of_a_wide_request_are_charged(limited, clock, monkeypatch) -> None:
    monkeypatch.setattr(produce, "_batches", clock.slow(produce._batches, 2000))
    partitions = [PartitionProduceData(index=index) for index in range(4000)]
    asked = ProduceRequest(acks=1, topic_data=[TopicProduceData(partition_data=partitions)])
    assert await is_throttled_after(limited, send(limited, asked, 9))


@pytest.mark.parametrize(("asked", "version"), [(DESCRIBE, 4), (PRODUCE, 9), (WIDE, 4)])
async def test_time_between_slices_is_not_charged(limited, clock, monkeypatch, asked, version):
    monkeypatch.setattr(configs, "_topic_configs", clock.slow(configs._topic_configs, 1))
    monkeypatch.setattr(produce, "_append_one", clock.slow(produce._append_one, 1))
    decode = clock.slow_steps(wide_requests.decode_in_steps, 1)
    monkeypatch.setattr(wide_requests, "decode_in_steps", decode)
    exchange = send(limited, asked, version)
    assert exchange.data is None
    while exchange.data is None:
        clock.now_ns += 10**10  # Other clients keep the broker busy.
        await asyncio.sleep(0)
    assert not await is_throttled_after(limited, exchange)


async def test_wait_for_the_controller_is_not_charged(limited, clock) -> None:
    limited.controller.gate.clear()
    exchange = send(limited, ALTER, 2)
    await limited.controller.arrivals.get()
    clock.now_ns += 10**10
    limited.controller.gate.set()
    assert not await is_throttled_after(limited, exchange)


@pytest.mark.parametrize(("replica_id", "throttled"), [(2, False), (-1, True)])
async def test_only_a_replica_is_exempt_while_its_fetch_is_decoded(
    limited, clock, monkeypatch, replica_id, throttled
) -> None:
    decode = clock.slow_steps(wide_requests.decode_in_steps, 1000)
    monkeypatch.setattr(wide_requests, "decode_in_steps", decode)
    topic = FetchTopic(topic="t0", partitions=[FetchPartition()] * 20_001)
    asked = FetchRequest(replica_id=replica_id, topics=[topic])
    assert await is_throttled_after(limited, send(limited, asked, 12)) == throttled


async def test_slices_of_another_client_are_not_charged(limited, clock, monkeypatch) -> None:
    monkeypatch.setattr(configs, "_topic_configs", clock.slow(configs._topic_configs, 1000))
    assert not await is_throttled_after(limited, send(limited, DESCRIBE, 4, "other"))


@pytest.mark.parametrize("has_started", [False, True])
async def test_charged_request_ends_with_the_broker(limited, has_started: bool) -> None:
    limited.controller.gate.clear()
    exchange = send(limited, ALTER, 2)
    if has_started:
        await limited.controller.arrivals.get()
    await limited.scope.close()
    assert (len(limited.scope), exchange.data, limited.failures) == (0, None, [])
