"""Measures the CPU time of the blocking clients and of kafka-python, in µs per record."""

from collections.abc import Callable, Iterable
from contextlib import closing
from itertools import islice
from typing import Any

from kafka import KafkaConsumer, KafkaProducer  # type: ignore[import-untyped]

from bench.sdk.produce import LINGER_MS
from bench.sdk.workload import Workload, start_stopwatch, us_per_record
from minikafka_client.blocking import Consumer, Producer


async def post(load: Workload) -> float:
    with Producer(load.bootstrap, linger_ms=LINGER_MS) as producer:
        cost = _write(producer.post, producer.flush, load)
        assert not producer.metrics()["record-error-total"]
        return cost


async def kafka_python_send(load: Workload) -> float:
    options = {"acks": "all", "enable_idempotence": True, "linger_ms": LINGER_MS}
    with closing(KafkaProducer(bootstrap_servers=load.bootstrap, **options)) as producer:
        return _write(producer.send, producer.flush, load)


async def read(load: Workload) -> float:
    with Consumer(load.bootstrap, load.topic, start="earliest") as consumer:
        return _read(consumer, len(load.orders))


async def poll(load: Workload, max_records: int) -> float:
    with Consumer(load.bootstrap, load.topic, start="earliest") as consumer:
        count, seen, watch = len(load.orders), 0, start_stopwatch()
        while seen < count:
            records = consumer.poll(max_records=max_records, timeout_ms=1000)
            for record in records:
                _ = record.key, record.value, record.headers
            seen += len(records)
        return us_per_record(watch, seen)


async def kafka_python_read(load: Workload) -> float:
    options = {"bootstrap_servers": load.bootstrap, "auto_offset_reset": "earliest"}
    with closing(KafkaConsumer(load.topic, **options)) as consumer:
        return _read(consumer, len(load.orders))


def _write(send: Callable[..., object], flush: Callable[[], object], load: Workload) -> float:
    topic = load.topic
    send(topic, b"{}")
    flush()
    watch = start_stopwatch()
    for key, value, sent in load.orders:
        send(topic, value, key=key, headers=[("sent", sent)])
    flush()
    return us_per_record(watch, len(load.orders))


def _read(consumer: Iterable[Any], count: int) -> float:
    watch = start_stopwatch()
    for record in islice(consumer, count):
        _ = record.key, record.value, record.headers
    return us_per_record(watch, count)
