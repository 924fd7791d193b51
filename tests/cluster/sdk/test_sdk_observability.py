"""Tests the metrics and the tracing of the SDK's clients."""

import multiprocessing
import re

import pytest
from harness.brokers.broker import RunningBroker
from harness.documents import load_examples, table_rows
from harness.sdk.sdk_topics import new_topic
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import SimpleSpanProcessor
from opentelemetry.sdk.trace.export.in_memory_span_exporter import InMemorySpanExporter
from opentelemetry.trace import SpanKind

from minikafka_client import (
    BrokerError,
    Consumer,
    ConsumerRecord,
    Producer,
    Service,
    ShareService,
    TraceContext,
    W3CTracer,
)
from minikafka_client.observability.metrics import Metrics
from minikafka_client.observability.opentelemetry import OpenTelemetryTracer

PAGE = "reference/api/observability.md"
TRACEPARENT = b"00-%s-%s-01" % (b"a" * 32, b"b" * 16)


async def first_record(broker: RunningBroker, topic: str) -> ConsumerRecord:
    async with Consumer(broker.bootstrap, topic, start="earliest") as consumer:
        return await anext(consumer.records(30_000))


async def test_metrics_have_the_right_values_and_the_documented_names(
    shared_broker: RunningBroker,
) -> None:
    bootstrap, name = shared_broker.bootstrap, "measured"
    async with Producer(bootstrap, transactional_id=name) as producer, producer.transaction():
        await producer.send_many(name, [bytes(1000)] * 10)
    async with Consumer(bootstrap, name, group=name, start="earliest") as consumer:
        await consumer.next_batch(30_000)
        sent, read = producer.metrics(), consumer.metrics()
    assert sent["record-send-total"] == read["records-consumed-total"] == 10
    assert min(sent["outgoing-byte-total"], read["incoming-byte-total"]) > 10_000
    assert sent["connection-count"] == 0 < read["connection-count"]
    assert sent["request-latency-max"] > 0
    assert "kafka_txn_commit_total 1\n" in load_examples(PAGE).as_prometheus(sent)
    for role, metrics in (("producer", sent), ("consumer", read)):
        listed = [names for who, names, _ in table_rows(PAGE, "Metrics") if who in ("all", role)]
        reported = {re.sub(r"(?<=latency)-\w+", "", name) for name in metrics}
        assert reported == set(", ".join(listed).split(", "))


@pytest.mark.parametrize(
    ("kind", "role"), [(Service, "consumer"), (ShareService, "share consumer")]
)
async def test_service_metrics_have_the_documented_names(
    shared_broker: RunningBroker, kind: type[Service | ShareService], role: str
) -> None:
    bootstrap, name = shared_broker.bootstrap, f"measured-{kind.__name__}"
    async with Producer(bootstrap) as producer:
        await producer.send(name, b"x")
    service = kind(lambda _: service.stop(), bootstrap, name, group=name, dead_letter_topic=None)
    await service.run()
    roles = ("all", "service", role)
    listed = [names for who, names, _ in table_rows(PAGE, "Metrics") if who in roles]
    reported = {re.sub(r"(?<=latency)-\w+", "", name) for name in service.metrics()}
    assert reported == set(", ".join(listed).split(", "))


def test_latencies_describe_the_recent_samples() -> None:
    metrics = Metrics()
    for seconds in (9999, *range(1, 1025)):
        metrics.latency("a").record(seconds)
    assert metrics.snapshot() == {
        "a-avg": 512_500,
        "a-p50": 512e3,
        "a-p99": 1014e3,
        "a-max": 1024e3,
    }


async def test_a_trace_passes_through_a_service(shared_broker: RunningBroker) -> None:
    headers = {"traceparent": TRACEPARENT, "tracestate": b"vendor=1"}
    async with Producer(shared_broker.bootstrap) as producer:
        await producer.send("requests", b"x", headers=headers)
    await load_examples(PAGE).forward_one(shared_broker.bootstrap)
    assert dict((await first_record(shared_broker, "replies")).headers) == headers


@pytest.mark.parametrize(
    "header",
    [None, b"\xff", TRACEPARENT.replace(b"a", b"0"), b"ff" + TRACEPARENT[2:], TRACEPARENT + b"-x"],
)
def test_invalid_traceparent_is_ignored(header: bytes | None) -> None:
    assert TraceContext.from_headers([("traceparent", header)]) is None


async def test_opentelemetry_spans_are_connected(shared_broker: RunningBroker) -> None:
    provider, exporter = TracerProvider(shutdown_on_exit=False), InMemorySpanExporter()
    provider.add_span_processor(SimpleSpanProcessor(exporter))
    tracer = OpenTelemetryTracer(provider)
    async with Producer(shared_broker.bootstrap, tracer=tracer) as producer:
        await producer.send("spans", b"x", headers={"traceparent": TRACEPARENT, "own": None})
    record = await first_record(shared_broker, "spans")
    assert [name for name, _ in record.headers] == ["own", "traceparent"]
    with pytest.raises(KeyError), tracer.process(record):
        raise KeyError
    created, processed = exporter.get_finished_spans()
    assert processed.parent.span_id == created.context.span_id
    assert not processed.status.is_ok


def traced() -> tuple[OpenTelemetryTracer, TracerProvider, InMemorySpanExporter]:
    provider, exporter = TracerProvider(shutdown_on_exit=False), InMemorySpanExporter()
    provider.add_span_processor(SimpleSpanProcessor(exporter))
    return OpenTelemetryTracer(provider), provider, exporter


async def test_spans_follow_the_conventions_for_kafka(shared_broker: RunningBroker) -> None:
    (tracer, provider, exporter), topic = traced(), await new_topic(shared_broker)
    async with Producer(shared_broker.bootstrap, tracer=tracer, client_id="shop") as producer:
        producer.post(topic, None, key=b"order-1")
        assert exporter.get_finished_spans() == ()
    record = await first_record(shared_broker, topic)
    with (
        provider.get_tracer("application").start_as_current_span("request") as ambient,
        tracer.for_client(group="billing").process(record),
    ):
        pass
    sent, processed, _ = exporter.get_finished_spans()
    both = {
        "messaging.system": "kafka",
        "messaging.destination.name": topic,
        "messaging.destination.partition.id": "0",
        "messaging.kafka.offset": 0,
        "messaging.kafka.message.key": "order-1",
        "messaging.kafka.message.tombstone": True,
    }
    host, port = shared_broker.bootstrap.split(":")
    assert (sent.name, sent.kind) == (f"send {topic}", SpanKind.PRODUCER)
    assert dict(sent.attributes) == both | {
        "messaging.operation.name": "send",
        "messaging.operation.type": "send",
        "messaging.client.id": "shop",
        "server.address": host,
        "server.port": int(port),
    }
    assert (processed.name, processed.kind) == (f"process {topic}", SpanKind.CONSUMER)
    assert dict(processed.attributes) == both | {
        "messaging.operation.name": "process",
        "messaging.operation.type": "process",
        "messaging.consumer.group.name": "billing",
    }
    linked = [link.context.span_id for link in processed.links]
    assert linked == [sent.context.span_id, ambient.get_span_context().span_id]


async def test_send_span_records_the_outcome(shared_broker: RunningBroker) -> None:
    (tracer, _, exporter), topic = traced(), await new_topic(shared_broker)
    async with Producer(shared_broker.bootstrap, tracer=tracer) as producer:
        await producer.send_many(topic, [b"x"] * 3)
        with pytest.raises(TypeError):
            producer.post(topic, "text")
        with pytest.raises(BrokerError):
            await producer.send(topic, bytes(2 << 20), key=b"\xff")
    spans = exporter.get_finished_spans()
    attributes = ("messaging.batch.message_count", "error.type", "messaging.kafka.message.key")
    assert [(*map(span.attributes.get, attributes), span.status.is_ok) for span in spans] == [
        (3, None, None, True),
        (None, "TypeError", None, False),
        (None, "MESSAGE_TOO_LARGE", None, False),
    ]


@pytest.mark.parametrize(
    ("states", "passed_on"),
    [
        ([b"a=1, b= 2,,c@d=3"], "a=1, b= 2,,c@d=3"),
        ([b"a=1", b"", None, b"b=2"], "a=1,b=2"),
        ([b"a=\xc3\xa9t,B=1,c,d=4=4,e=5"], "e=5"),
        ([b"k%d=1" % n for n in range(33)], ",".join(f"k{n}=1" for n in range(32))),
        ([b" , "], ""),
    ],
)
def test_only_valid_tracestate_members_are_passed_on(
    states: list[bytes | None], passed_on: str
) -> None:
    headers = [("traceparent", TRACEPARENT), *(("TraceState", state) for state in states)]
    assert TraceContext.from_headers(headers).state == passed_on


@pytest.mark.parametrize(
    ("header", "flags"),
    [
        (b" \t" + TRACEPARENT + b" ", "01"),
        (TRACEPARENT[:-2] + b"02", "02"),
        (TRACEPARENT[:-2] + b"09", "01"),
        (b"cc" + TRACEPARENT[2:] + b"-later", "01"),
    ],
)
def test_a_valid_traceparent_is_continued(header: bytes, flags: str) -> None:
    record = ConsumerRecord("t", 0, 0, 0, None, b"", [("TraceParent", header)])
    passed_on = TraceContext.from_headers(record.headers).to_headers()
    assert passed_on == {"traceparent": TRACEPARENT[:-2].decode() + flags}
    with traced()[0].process(record) as span:
        assert span.get_span_context().trace_id == int("a" * 32, 16)


def test_a_trace_context_has_four_fields_whatever_its_flags() -> None:
    context = TraceContext.from_headers([("traceparent", TRACEPARENT[:-2] + b"03")])
    assert context == ("a" * 32, "b" * 16, True, "")
    assert context._replace(sampled=False).to_headers()["traceparent"].endswith("-02")


async def test_inject_of_a_wrapping_tracer_is_not_bypassed(shared_broker: RunningBroker) -> None:
    class WithTenant:
        def __getattr__(self, name: str) -> object:
            return getattr(inner, name)

        def inject(self, topic: str) -> dict[str, str]:
            return {**inner.inject(topic), "tenant": "a"}

        def process(self, record: ConsumerRecord) -> object:
            return inner.process(record)

    inner, topic = traced()[0], await new_topic(shared_broker)
    async with Producer(shared_broker.bootstrap, tracer=WithTenant()) as producer:
        producer.post(topic, b"")
    assert set(dict((await first_record(shared_broker, topic)).headers)) == {
        "traceparent",
        "tenant",
    }


async def test_new_trace_replaces_forwarded_trace_headers(shared_broker: RunningBroker) -> None:
    tracer, topic = W3CTracer(), await new_topic(shared_broker)
    async with Producer(shared_broker.bootstrap, tracer=tracer) as producer:
        with tracer.trace() as context:
            producer.post(topic, b"", headers={"TraceParent": TRACEPARENT, "tracestate": b"a=1"})
    headers = (await first_record(shared_broker, topic)).headers
    assert [(name, value.decode()) for name, value in headers] == [*context.to_headers().items()]


@pytest.mark.filterwarnings("ignore:.*use of fork.*:DeprecationWarning")
def test_forked_process_generates_different_trace_ids() -> None:
    tracer, fork = W3CTracer(), multiprocessing.get_context("fork")
    ids = fork.SimpleQueue()

    def begin_trace() -> None:
        with tracer.trace() as context:
            ids.put(context.trace_id)

    child = fork.Process(target=begin_trace)
    child.start()
    child.join()
    begin_trace()
    assert child.exitcode == 0
    assert ids.get() != ids.get()
    ids.close()


async def test_producer_calls_the_tracer_instance_and_not_a_copy(
    shared_broker: RunningBroker,
) -> None:
    class Counting(OpenTelemetryTracer):
        count = 0

        def inject(self, topic, /):
            self.count += 1
            return super().inject(topic)

    tracer = Counting()
    async with Producer(shared_broker.bootstrap, tracer=tracer) as producer:
        await producer.send(await new_topic(shared_broker), b"1")
    assert tracer.count == 1
