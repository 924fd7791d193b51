"""A producer that uses a Python client. go/default_producer.go describes its input and events."""

import asyncio
import os
import sys
import threading
from collections.abc import Callable
from typing import Any

from member import say

type Sender = Callable[[bytes], object]


def report(value: bytes, error: object) -> None:
    if error is None:
        say("delivered", value=value.decode())
    else:
        say("failed", value=value.decode(), message=repr(error))


def report_when_done(value: bytes, future: Any) -> None:
    future.add_done_callback(lambda done: report(value, done.exception()))


def start_confluent(bootstrap: str, topic: str) -> Sender:
    import confluent_kafka

    producer = confluent_kafka.Producer({"bootstrap.servers": bootstrap})

    def poll() -> None:
        while True:
            producer.poll(1)

    threading.Thread(target=poll, daemon=True).start()
    return lambda value: producer.produce(
        topic, value, value, on_delivery=lambda error, _: report(value, error)
    )


def start_aiokafka(bootstrap: str, topic: str) -> Sender:
    import aiokafka

    async def start() -> Any:
        producer = aiokafka.AIOKafkaProducer(bootstrap_servers=bootstrap)
        await producer.start()
        return producer

    loop = asyncio.new_event_loop()
    producer = loop.run_until_complete(start())
    threading.Thread(target=loop.run_forever, daemon=True).start()
    return lambda value: report_when_done(
        value, asyncio.run_coroutine_threadsafe(producer.send_and_wait(topic, value, value), loop)
    )


def start_kafka_python(bootstrap: str, topic: str) -> Sender:
    import kafka

    producer = kafka.KafkaProducer(bootstrap_servers=bootstrap.split(","))
    return lambda value: (
        producer.send(topic, value, value)
        .add_callback(lambda _: report(value, None))
        .add_errback(report, value)
    )


def start_sdk(bootstrap: str, topic: str) -> Sender:
    from minikafka_client.blocking import Producer

    producer = Producer(bootstrap)
    return lambda value: report_when_done(value, producer.submit(topic, value, key=value))


LIBRARIES = {
    "confluent-kafka": start_confluent,
    "aiokafka": start_aiokafka,
    "kafka-python": start_kafka_python,
    "minikafka": start_sdk,
}


def main() -> None:
    given = dict(argument.split("=", 1) for argument in sys.argv[1:])
    send = LIBRARIES[given["library"]](given["bootstrap"], given["topic"])
    for line in sys.stdin.buffer:
        send(line.strip())
    os._exit(0)  # A regular exit would wait for the open producer.


if __name__ == "__main__":
    main()
