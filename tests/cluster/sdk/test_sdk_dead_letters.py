"""Any record that a service can read can be written as a dead letter, with its trace context."""

import random
from collections.abc import AsyncIterator
from typing import Any

import pytest
from harness.brokers.broker import RunningBroker
from harness.sdk.sdk_topics import committed_records, new_topic
from harness.sdk.service_stage import Stage, staged
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import SimpleSpanProcessor
from opentelemetry.sdk.trace.export.in_memory_span_exporter import InMemorySpanExporter

from minikafka_client import BrokerError, ConsumerRecord, Producer, Retry, TraceContext, W3CTracer
from minikafka_client.observability.opentelemetry import OpenTelemetryTracer

LIMIT_BYTES = 100_000
LIMITED = {"max.message.bytes": str(LIMIT_BYTES)}
NOISE = random.Random(1).randbytes(LIMIT_BYTES)
TRACE = TraceContext("a" * 32, "b" * 16, state="vendor=1")


class Unprintable(Exception):
    def __str__(self) -> str:
        raise TypeError


@pytest.fixture
async def stage(shared_broker: RunningBroker) -> AsyncIterator[Stage]:
    async with staged(shared_broker) as stage:
        stage.topic = await new_topic(shared_broker, configs=LIMITED)
        yield stage


def fail(record: ConsumerRecord) -> None:
    raise Unprintable


async def dead_letter(stage: Stage, configs: dict[str, str], **options: Any) -> ConsumerRecord:
    dead = await new_topic(stage.broker, configs=configs)
    options = {"value_deserializer": None, "retry": Retry(1), "dead_letter_topic": dead, **options}
    stage.start(fail, **options)
    await stage.until_committed(1)
    (letter,) = await committed_records(stage.broker, dead)
    return letter


@pytest.mark.parametrize(
    ("compression", "value", "header_count"),
    [
        pytest.param("gzip", b"tea," * LIMIT_BYTES, 8, id="fits only compressed"),
        pytest.param("zstd", NOISE[:60_000] * 3, 8, id="repeats beyond gzip's window"),
        pytest.param(None, NOISE[200:], 3, id="room for its origin"),
        pytest.param(None, NOISE[72:], 0, id="no byte to spare"),
    ],
)
async def test_record_that_fitted_its_topic_fits_the_dead_letter_topic(
    stage: Stage, compression: Any, value: bytes, header_count: int
) -> None:
    async with Producer(stage.broker.bootstrap, compression=compression) as producer:
        await producer.send(stage.topic, value)
    letter = await dead_letter(stage, LIMITED)
    assert (letter.value, len(letter.headers)) == (value, header_count)


@pytest.mark.parametrize(("of_topic", "of_request"), [(2000, None), (LIMIT_BYTES, 2000)])
async def test_oversized_dead_letter_fails_instead_of_being_truncated(
    stage: Stage, of_topic: int, of_request: int | None
) -> None:
    async with Producer(stage.broker.bootstrap) as producer:
        await producer.send(stage.topic, NOISE[:5000])
    dead = await new_topic(stage.broker, configs={"max.message.bytes": str(of_topic)})
    stage.start(dead_letter_topic=dead, max_request_bytes=of_request)
    with pytest.raises(BrokerError, match=f"the max.message.bytes of {stage.topic}"):
        await stage.tasks[0]
    assert await stage.committed() == 0


async def test_keyless_dead_letter_gets_a_key_in_a_compacted_topic(stage: Stage) -> None:
    async with Producer(stage.broker.bootstrap) as producer:
        await producer.send(stage.topic, b"x")
    letter = await dead_letter(stage, {"cleanup.policy": "compact"})
    assert (letter.key, letter.value) == (f"{stage.topic}-0@0".encode(), b"x")


@pytest.mark.parametrize("tracer", [None, W3CTracer()])
async def test_a_dead_letter_keeps_its_trace_context(stage: Stage, tracer: Any) -> None:
    producing = W3CTracer()
    async with Producer(stage.broker.bootstrap, tracer=producing) as producer:
        with producing.trace(TRACE):
            await producer.send(stage.topic, b"x")
    with producing.trace():  # The service itself runs in another trace.
        letter = await dead_letter(stage, {}, tracer=tracer)
    assert TraceContext.from_headers(letter.headers) == TRACE


@pytest.mark.parametrize("traced", [True, False])
@pytest.mark.parametrize(("deserializer", "kind"), [(None, "Unprintable"), (int, "ationError")])
async def test_a_dead_letter_is_a_child_of_the_span_that_failed(
    stage: Stage, traced: bool, deserializer: Any, kind: str
) -> None:
    provider, exporter = TracerProvider(shutdown_on_exit=False), InMemorySpanExporter()
    provider.add_span_processor(SimpleSpanProcessor(exporter))
    headers = {name: value.encode() for name, value in TRACE.to_headers().items() if traced}
    async with Producer(stage.broker.bootstrap) as producer:
        await producer.send(stage.topic, b"x", headers=headers)
    tracer = OpenTelemetryTracer(provider)
    letter = await dead_letter(stage, {}, tracer=tracer, value_deserializer=deserializer)
    processed, sent = exporter.get_finished_spans()
    assert processed.attributes["error.type"].endswith(kind)
    assert processed.attributes["messaging.consumer.group.name"] == stage.topic
    assert sent.parent.span_id == processed.context.span_id
    carried = TraceContext.from_headers(letter.headers)
    assert carried[:2] == (f"{processed.context.trace_id:032x}", f"{sent.context.span_id:016x}")
    assert (carried.trace_id == TRACE.trace_id) == traced
