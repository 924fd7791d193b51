"""A consumer that uses a Python client. go/default_consumer.go describes its arguments and events.

The library `minikafka-service` is the SDK's `run`, which handles SIGTERM itself.
"""

import asyncio
import signal
import sys
import threading
from itertools import chain
from typing import Any

from member import say, say_record

POLL_MS = 1000


def show(record: Any) -> None:
    say_record(record.partition, record.offset, record.value)


def on_sigterm() -> threading.Event:
    stopping = threading.Event()
    signal.signal(signal.SIGTERM, lambda *_: stopping.set())
    return stopping


def consume_with_confluent(bootstrap: str, topic: str, group: str) -> None:
    from confluent_kafka import Consumer

    stopping = on_sigterm()
    consumer = Consumer({"bootstrap.servers": bootstrap, "group.id": group})
    consumer.subscribe([topic])
    while not stopping.is_set():
        if (found := consumer.poll(POLL_MS / 1000)) is None:
            continue
        if found.error():
            say("error", message=str(found.error()))
        else:
            say_record(found.partition(), found.offset(), found.value())
    consumer.close()


def consume_with_kafka_python(bootstrap: str, topic: str, group: str) -> None:
    from kafka import KafkaConsumer

    stopping = on_sigterm()
    consumer = KafkaConsumer(topic, bootstrap_servers=bootstrap.split(","), group_id=group)
    while not stopping.is_set():
        for record in chain.from_iterable(consumer.poll(POLL_MS).values()):
            show(record)
    consumer.close()


async def consume_with_aiokafka(bootstrap: str, topic: str, group: str) -> None:
    from aiokafka import AIOKafkaConsumer

    stopping = on_sigterm()
    async with AIOKafkaConsumer(topic, bootstrap_servers=bootstrap, group_id=group) as consumer:
        while not stopping.is_set():
            found = await consumer.getmany(timeout_ms=POLL_MS)
            for record in chain.from_iterable(found.values()):
                show(record)


async def consume_with_sdk(bootstrap: str, topic: str, group: str) -> None:
    from minikafka_client import Consumer

    async with Consumer(bootstrap, topic, group=group) as consumer:
        asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, consumer.stop)
        async for record in consumer:
            show(record)


async def serve_with_sdk(bootstrap: str, topic: str, group: str) -> None:
    from minikafka_client import run

    async def handle(record: Any) -> None:
        show(record)

    await run(handle, bootstrap, topic, group=group)


LIBRARIES = {
    "confluent-kafka": consume_with_confluent,
    "kafka-python": consume_with_kafka_python,
    "aiokafka": consume_with_aiokafka,
    "minikafka": consume_with_sdk,
    "minikafka-service": serve_with_sdk,
}


def main() -> None:
    given = dict(argument.split("=", 1) for argument in sys.argv[1:])
    if running := LIBRARIES[given["library"]](given["bootstrap"], given["topic"], given["group"]):
        asyncio.run(running)


if __name__ == "__main__":
    main()
