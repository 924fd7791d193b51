"""Every acknowledged record is written once and in order, despite errors and lost responses."""

import asyncio
from collections.abc import Callable
from contextlib import suppress

import pytest
from harness.protocol.scripted import TOPIC, ScriptedCluster, produced, records_of

from minikafka.protocol.apis import ApiKey
from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages.produce import ProduceRequest, ProduceResponse
from minikafka.records.batch import read_header
from minikafka_client import BrokerError, DeliveryTimeout, Producer, RecordsLost

VALUES = [b"%d" % number for number in range(60)]
Produced = Callable[[ProduceRequest], ProduceResponse | None]


def producer(scripted: ScriptedCluster, delivery_timeout_ms: float = 20_000) -> Producer:
    return Producer(
        scripted.bootstrap,
        batch_bytes=300,  # about ten records
        delivery_timeout_ms=delivery_timeout_ms,
        retry_backoff_ms=5,
        reconnect_backoff_ms=5,
        request_timeout_ms=5_000,
    )


async def send_all(sending: Producer) -> list[int]:
    """Send all VALUES and return their offsets."""
    handles = [sending.send(TOPIC, value) for value in VALUES]
    return [(await handle).offset for handle in handles]


async def test_producer_follows_a_leader_change(scripted: ScriptedCluster) -> None:
    async with producer(scripted) as sending:
        await sending.send(TOPIC, b"first")
        scripted.leader = 1
        assert await send_all(sending) == list(range(1, 61))
    assert scripted.stored == [b"first", *VALUES]
    assert scripted.nodes[1].asked[ApiKey.PRODUCE] >= 6


async def test_producer_waits_for_a_leader(scripted: ScriptedCluster) -> None:
    async with producer(scripted) as sending:
        await sending.send(TOPIC, b"first")
        scripted.leader = -1
        handles = [sending.send(TOPIC, value) for value in VALUES]
        await scripted.until(lambda: scripted.nodes[0].asked[ApiKey.METADATA] >= 5)
        scripted.leader = 1
        for handle in handles:
            await handle
    assert scripted.stored == [b"first", *VALUES]


async def test_lost_response_causes_no_duplicate(scripted: ScriptedCluster) -> None:
    lost = 0

    def store_and_hang_up(request: ProduceRequest) -> ProduceResponse | None:
        nonlocal lost
        answer = scripted.store(request)
        lost += 1
        return None if lost in (1, 4, 5) else answer

    scripted.nodes[0].answers[ApiKey.PRODUCE] = store_and_hang_up
    async with producer(scripted) as sending:
        await send_all(sending)
    assert scripted.stored == VALUES
    assert {header.producer_epoch for header in scripted.batches} == {0}


async def test_timed_out_batch_is_retried_before_later_batches(scripted: ScriptedCluster) -> None:
    refused = False

    def refuse_the_first(request: ProduceRequest) -> ProduceResponse:
        nonlocal refused
        if not refused:
            refused = True
            return produced(ErrorCode.REQUEST_TIMED_OUT)
        # The batches that were in flight after the first are now out of order.
        return scripted.store(request)

    scripted.nodes[0].answers[ApiKey.PRODUCE] = refuse_the_first
    async with producer(scripted) as sending:
        assert await send_all(sending) == list(range(60))
    assert scripted.stored == VALUES
    assert {header.producer_epoch for header in scripted.batches} == {0}


async def test_producer_bumps_its_epoch_when_the_broker_lost_its_state(
    scripted: ScriptedCluster,
) -> None:
    async with producer(scripted) as sending:
        await sending.send(TOPIC, b"first")
        scripted.expected.clear()
        await send_all(sending)
    assert scripted.stored == [b"first", *VALUES]
    assert [header.producer_epoch for header in scripted.batches][:2] == [0, 1]
    assert scripted.batches[1].base_sequence == 0


async def test_a_refused_batch_leaves_no_gap(scripted: ScriptedCluster) -> None:
    def refuse_the_third(request: ProduceRequest) -> ProduceResponse:
        header = read_header(records_of(request))
        if (header.producer_epoch, header.base_sequence) == (0, 20):
            return produced(ErrorCode.INVALID_RECORD)
        return scripted.store(request)

    scripted.nodes[0].answers[ApiKey.PRODUCE] = refuse_the_third
    async with producer(scripted) as sending:
        handles = [sending.send(TOPIC, value) for value in VALUES]
        await sending.flush()
        lost = [value for value, each in zip(VALUES, handles, strict=True) if each.failure]
    per_batch = scripted.batches[0].record_count
    assert lost == VALUES[2 * per_batch : 3 * per_batch]
    assert all(isinstance(each.failure, BrokerError) for each in handles if each.failure)
    assert scripted.stored == [value for value in VALUES if value not in lost]


async def test_batch_after_an_expired_batch_is_not_duplicated(
    scripted: ScriptedCluster,
) -> None:
    """The broker writes both batches, but its responses are lost until the first has expired."""
    silent = True

    def store(request: ProduceRequest) -> ProduceResponse | None:
        answer = scripted.store(request)
        return None if silent else answer

    scripted.nodes[0].answers[ApiKey.PRODUCE] = store
    async with producer(scripted, delivery_timeout_ms=1_500) as sending:
        first = sending.send(TOPIC, b"first")
        with pytest.raises(DeliveryTimeout):
            await asyncio.gather(first, _later(sending, scripted))
        silent = False
        with suppress(RecordsLost):  # The second batch may expire too.
            await sending.flush()
        await sending.send(TOPIC, b"last")
    assert scripted.stored.count(b"first") == 1
    assert scripted.stored.count(b"second") <= 1
    assert scripted.stored[-1] == b"last"


async def _later(sending: Producer, scripted: ScriptedCluster) -> None:
    await scripted.until(lambda: bool(scripted.stored))
    sending.post(TOPIC, b"second")


async def test_records_wait_for_a_temporarily_unknown_topic(scripted: ScriptedCluster) -> None:
    scripted.topic_error = ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
    async with producer(scripted) as sending:
        handle = sending.send(TOPIC, b"early", key=b"k")
        await scripted.until(lambda: scripted.nodes[0].asked[ApiKey.METADATA] >= 3)
        scripted.topic_error = ErrorCode.NONE
        assert (await handle).offset == 0
        # A broker that has just started knows nothing for a while; keys keep their partitions.
        scripted.topic_error = ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
        scripted.leader = 1
        handles = [sending.send(TOPIC, value, key=value) for value in VALUES]
        asked = scripted.nodes[0].asked[ApiKey.METADATA]
        await scripted.until(lambda: scripted.nodes[0].asked[ApiKey.METADATA] >= asked + 3)
        scripted.topic_error = ErrorCode.NONE
        for handle in handles:
            await handle
    assert scripted.stored[:61] == [b"early", *VALUES]


async def test_producer_finds_a_broker_that_restarts_on_another_port(
    scripted: ScriptedCluster,
) -> None:
    async with producer(scripted) as sending:
        await sending.send(TOPIC, b"first")
        await scripted.nodes[0].stop()
        handles = [sending.send(TOPIC, value) for value in VALUES]
        await scripted.until(lambda: scripted.nodes[1].asked[ApiKey.METADATA] > 0)
        await scripted.nodes[0].start()
        for handle in handles:
            await handle
    assert scripted.stored == [b"first", *VALUES]


async def test_a_permanent_metadata_error_fails_only_the_waiting_records(scripted) -> None:
    def store_and_revoke_access(request: ProduceRequest) -> None:
        scripted.store(request)
        scripted.topic_error = ErrorCode.TOPIC_AUTHORIZATION_FAILED

    scripted.nodes[0].answers[ApiKey.PRODUCE] = store_and_revoke_access
    async with producer(scripted) as sending:
        for handle in [sending.send(TOPIC, value) for value in (b"in doubt", bytes(300))]:
            with pytest.raises(BrokerError, match="TOPIC_AUTHORIZATION_FAILED"):
                await handle
        scripted.nodes[0].answers.clear()
        scripted.topic_error = ErrorCode.NONE
        await sending.partitions(TOPIC)
        await sending.send(TOPIC, b"next")
    assert scripted.stored == [b"in doubt", b"next"]


async def test_a_record_fails_if_its_leader_supports_no_produce_version(scripted) -> None:
    def without_produce(request):
        response = scripted.answer(scripted.nodes[0], request)
        response.api_keys = [each for each in response.api_keys if each.api_key != ApiKey.PRODUCE]
        return response

    scripted.nodes[0].answers[ApiKey.API_VERSIONS] = without_produce
    async with producer(scripted) as sending:
        with pytest.raises(BrokerError, match="UNSUPPORTED_VERSION"):
            await sending.send(TOPIC, b"refused")
        scripted.leader = 1
        await sending.partitions(TOPIC)
        await sending.send(TOPIC, b"next")
    assert scripted.stored == [b"next"]
