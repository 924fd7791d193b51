"""Measures each client's CPU time, in µs per record, until all its records are acknowledged."""

from aiokafka import AIOKafkaProducer  # type: ignore[import-untyped]  # aiokafka has no type hints.
from confluent_kafka import Producer as ConfluentProducer

from bench.sdk.workload import Workload, start_stopwatch, us_per_record
from minikafka_client import Producer

LINGER_MS = 5
_QUEUED_AT_MOST = 40_000
"""The number of records that fill about 16 MiB.

The SDK's `ready` method waits when the producer has buffered that much data.
"""


async def send(load: Workload) -> float:
    """Produce the benchmark's records with minikafka's `Producer.send`, and return the CPU time per
    record in microseconds. The producer waits for buffer space after every 500 records.
    """
    topic = load.topic
    async with Producer(load.bootstrap, linger_ms=LINGER_MS) as producer:
        await producer.send(topic, b"{}")
        watch = start_stopwatch()
        for chunk in load.chunks():
            for key, value, sent in chunk:
                producer.send(topic, value, key=key, headers=[("sent", sent)])
            await producer.ready()
        await producer.flush()
        assert not producer.metrics()["record-error-total"]
        return us_per_record(watch, len(load.orders))


async def send_many(load: Workload) -> float:
    """Produce the benchmark's records with one call of minikafka's `Producer.send_many`, and return
    the CPU time per record in microseconds.

    This is less work than the other clients do, because all records share the same header.
    """
    keys, values, sent = zip(*load.orders, strict=True)
    async with Producer(load.bootstrap, linger_ms=LINGER_MS) as producer:
        await producer.send(load.topic, b"{}")
        watch = start_stopwatch()
        await producer.send_many(load.topic, values, keys=keys, headers=[("sent", sent[0])])
        return us_per_record(watch, len(load.orders))


async def aiokafka(load: Workload) -> float:
    """Produce the benchmark's records with aiokafka, and return the CPU time per record in
    microseconds. The producer waits for buffer space, but not for each acknowledgement.
    """
    topic = load.topic
    async with AIOKafkaProducer(
        bootstrap_servers=load.bootstrap, acks="all", enable_idempotence=True, linger_ms=LINGER_MS
    ) as producer:
        await producer.send_and_wait(topic, b"{}")
        watch = start_stopwatch()
        for key, value, sent in load.orders:
            await producer.send(topic, value, key=key, headers=[("sent", sent)])
        await producer.flush()
        return us_per_record(watch, len(load.orders))


async def confluent(load: Workload, *, defaults: bool = False) -> float:
    """Produce the benchmark's records with confluent-kafka, without a delivery callback, and return
    the CPU time per record in microseconds.

    With `defaults`, the producer is not idempotent and hashes keys with CRC-32.
    """
    topic = load.topic
    equal = {"enable.idempotence": True, "partitioner": "murmur2_random", "linger.ms": LINGER_MS}
    producer = ConfluentProducer(
        {"bootstrap.servers": load.bootstrap} | ({} if defaults else equal)
    )
    producer.produce(topic, b"{}")
    flush(producer)
    watch = start_stopwatch()
    for chunk in load.chunks():
        for key, value, sent in chunk:
            producer.produce(topic, value, key=key, headers=[("sent", sent)])
        producer.poll(0)
        if len(producer) > _QUEUED_AT_MOST:
            flush(producer)
    flush(producer)
    return us_per_record(watch, len(load.orders))


def flush(producer: ConfluentProducer) -> None:
    if left := producer.flush(30):
        raise TimeoutError(f"confluent-kafka did not deliver {left} records within 30 s")
