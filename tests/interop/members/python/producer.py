"""A transactional producer that uses a Python client. go/producer.go describes its commands."""

import asyncio
import inspect
import sys
from collections.abc import Callable
from typing import Any

from member import say

Commands = dict[str, Callable[..., Any]]


async def start_confluent(given: dict[str, str]) -> tuple[Commands, type[Exception]]:
    from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition

    where = {"bootstrap.servers": given["bootstrap"]}
    producer = Producer(where | {"transactional.id": given["client"]})
    producer.init_transactions()
    producer.list_topics(given["topic"])
    group = Consumer(where | {"group.id": given["group"]}).consumer_group_metadata()

    def send(partition: str, value: str) -> None:
        producer.produce(given["topic"], value, partition=int(partition))
        producer.flush()

    def offset(offset: str) -> None:
        producer.send_offsets_to_transaction(
            [TopicPartition(given["topic"], 0, int(offset))], group
        )

    return _boundaries(producer) | {"send": send, "offset": offset}, KafkaException


async def start_kafka_python(given: dict[str, str]) -> tuple[Commands, type[Exception]]:
    from kafka import KafkaProducer, OffsetAndMetadata, TopicPartition
    from kafka.errors import KafkaError

    producer = KafkaProducer(bootstrap_servers=given["bootstrap"], transactional_id=given["client"])
    producer.init_transactions()

    def send(partition: str, value: str) -> None:
        producer.send(given["topic"], value.encode(), partition=int(partition)).get()

    def offset(offset: str) -> None:
        offsets = {TopicPartition(given["topic"], 0): OffsetAndMetadata(int(offset), "", -1)}
        producer.send_offsets_to_transaction(offsets, given["group"])

    return _boundaries(producer) | {"send": send, "offset": offset}, KafkaError


async def start_aiokafka(given: dict[str, str]) -> tuple[Commands, type[Exception]]:
    from aiokafka import AIOKafkaProducer, TopicPartition
    from aiokafka.errors import KafkaError

    producer = AIOKafkaProducer(
        bootstrap_servers=given["bootstrap"], transactional_id=given["client"]
    )
    await producer.start()

    async def send(partition: str, value: str) -> None:
        await producer.send_and_wait(given["topic"], value.encode(), partition=int(partition))

    async def offset(offset: str) -> None:
        offsets = {TopicPartition(given["topic"], 0): int(offset)}
        await producer.send_offsets_to_transaction(offsets, given["group"])

    return _boundaries(producer) | {"send": send, "offset": offset}, KafkaError


def _boundaries(producer: Any) -> Commands:
    return {name: getattr(producer, f"{name}_transaction") for name in ("begin", "commit", "abort")}


async def main() -> None:
    given = dict(argument.split("=", 1) for argument in sys.argv[1:])
    start = {
        "confluent-kafka": start_confluent,
        "kafka-python": start_kafka_python,
        "aiokafka": start_aiokafka,
    }
    commands, refusal = await start[given["library"]](given)
    while line := await asyncio.to_thread(sys.stdin.readline):
        command, *words = line.split()
        try:
            if inspect.isawaitable(result := commands[command](*words)):
                await result
            say("done")
        except refusal as error:
            say("refused", message=repr(error))


if __name__ == "__main__":
    asyncio.run(main())
