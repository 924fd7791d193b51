"""The copier of go/copier.go, written with each Python client.

With transactions, confluent-kafka handles errors only as librdkafka's manual prescribes, and aborts
every tenth transaction on purpose. The transactions of aiokafka and kafka-python need the manual's
recipes instead.
"""

import ast
import asyncio
import os
import signal
import sys
import threading
import time
import traceback
from collections.abc import Callable
from typing import Any

from member import say

BATCH_COUNT = 500
POLL_MS = 100


class Copier:
    """The arguments, in the forms that the libraries have in common."""

    def __init__(self, given: dict[str, str]) -> None:
        self.given = given
        self.topic, self.output = given["topic"], given["output"]
        self.is_exactly_once = given["mode"] == "exactly-once"
        self.work_s = int(given["work_ms"]) / 1000
        self.stopping = threading.Event()
        signal.signal(signal.SIGTERM, lambda *_: self.stopping.set())

    def producer_options(self) -> dict[str, Any]:
        options = self._options("producer")
        if self.is_exactly_once:
            options["transactional_id"] = self.given["client"]
            options["transaction_timeout_ms"] = 2 * int(self.given["session_ms"])
        return options

    def consumer_options(self) -> dict[str, Any]:
        options = self._options("consumer") | {"group_id": self.given["group"]}
        if "protocol" in self.given:
            options["group_protocol"] = self.given["protocol"]
        else:
            options["session_timeout_ms"] = int(self.given["session_ms"])
        return options

    def _options(self, client: str) -> dict[str, Any]:
        """Parse the manual's settings. Those with dots are librdkafka's, whose values are text."""
        pairs = (each.split("=") for each in self.given[client].split(", ") if each)
        options = {key: value if "." in key else ast.literal_eval(value) for key, value in pairs}
        where = {"bootstrap_servers": self.given["bootstrap"], "client_id": self.given["client"]}
        return where | options


class ConfluentCopier(Copier):
    def run(self) -> None:
        from confluent_kafka import Consumer, Producer

        def dotted(options: dict[str, Any]) -> dict[str, Any]:
            return {key.replace("_", "."): value for key, value in options.items()}

        self.producer = Producer(dotted(self.producer_options()))
        if self.is_exactly_once:
            self.retried(self.producer.init_transactions)
        self.consumer = Consumer(dotted(self.consumer_options()))
        self.consumer.subscribe([self.topic])
        self.transactions_count = 0
        copy = self.copy_in_transaction if self.is_exactly_once else self.copy
        while not self.stopping.is_set():
            found = self.consumer.consume(BATCH_COUNT, POLL_MS / 1000)
            if batch := [each for each in found if not each.error()]:
                copy(batch)
        self.consumer.close()

    def copy(self, batch: list[Any]) -> None:
        from confluent_kafka import KafkaException

        errors: list[object] = []
        self.write(batch, on_delivery=lambda error, _: errors.append(error))
        self.producer.flush()
        assert not any(errors), errors
        try:
            self.consumer.commit(offsets=self.offsets(batch, 1), asynchronous=False)
        except KafkaException as error:
            say("refused", message=str(error))

    def copy_in_transaction(self, batch: list[Any]) -> None:
        from confluent_kafka import KafkaException

        self.transactions_count += 1
        try:
            self.producer.begin_transaction()
            self.write(batch)
            group = self.consumer.consumer_group_metadata()
            self.retried(self.producer.send_offsets_to_transaction, self.offsets(batch, 1), group)
            if self.transactions_count % 10:
                self.retried(self.producer.commit_transaction)
                return
        except KafkaException as error:
            if not error.args[0].txn_requires_abort():
                raise
            say("refused", message=str(error))
        self.producer.flush()
        self.retried(self.producer.abort_transaction)
        for first in self.offsets(batch[::-1], 0):
            self.consumer.seek(first)

    def write(self, batch: list[Any], **options: Any) -> None:
        for each in batch:
            value = each.value().upper()
            self.producer.produce(self.output, value, partition=each.partition(), **options)
        time.sleep(self.work_s)

    def offsets(self, batch: list[Any], plus: int) -> list[Any]:
        """Return the offset of each partition's last record in the list, with `plus` added."""
        from confluent_kafka import TopicPartition

        last = {each.partition(): each.offset() + plus for each in batch}
        return [TopicPartition(self.topic, *each) for each in last.items()]

    @staticmethod
    def retried(call: Callable[..., object], *arguments: object) -> None:
        from confluent_kafka import KafkaException

        while True:
            try:
                call(*arguments)
                return
            except KafkaException as error:
                if not error.args[0].retriable():
                    raise


class KafkaPythonCopier(Copier):
    def run(self) -> None:
        from kafka import KafkaConsumer, KafkaProducer

        producer = KafkaProducer(**self.producer_options())
        consumer = KafkaConsumer(self.topic, **self.consumer_options())
        while not self.stopping.is_set():
            if not (found := consumer.poll(1000)):
                continue
            sent = [
                producer.send(self.output, each.value.upper(), partition=each.partition)
                for records in found.values()
                for each in records
            ]
            time.sleep(self.work_s)
            for each in sent:
                each.get()
        consumer.close()


class AiokafkaCopier(Copier):
    async def run(self) -> None:
        from aiokafka import AIOKafkaConsumer, AIOKafkaProducer
        from aiokafka.errors import KafkaError

        async with (
            AIOKafkaProducer(**self.producer_options()) as producer,
            AIOKafkaConsumer(self.topic, **self.consumer_options()) as consumer,
        ):
            while not self.stopping.is_set():
                if not (found := await consumer.getmany(timeout_ms=POLL_MS)):
                    continue
                sent = [
                    await producer.send(self.output, each.value.upper(), partition=each.partition)
                    for records in found.values()
                    for each in records
                ]
                await asyncio.gather(*sent, asyncio.sleep(self.work_s))
                try:
                    await consumer.commit({key: each[-1].offset + 1 for key, each in found.items()})
                except KafkaError as error:
                    say("refused", message=repr(error))


class SdkCopier(Copier):
    async def run(self) -> None:
        from minikafka_client import Consumer, Producer, Timeout, TransactionAborted

        options = {"group_protocol": "classic"} | self.consumer_options()
        if self.is_exactly_once:
            options["auto_commit_ms"] = None
        async with (
            Producer(self.producer_options()) as producer,
            Consumer(options, self.topic) as consumer,
        ):
            asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, consumer.stop)
            while records := await consumer.poll(max_records=BATCH_COUNT):
                if not self.is_exactly_once:
                    await self.write(producer, records)
                    continue
                try:
                    async with producer.transaction(consumer) as transaction:
                        await self.write(transaction, records)
                except (TransactionAborted, Timeout) as error:
                    say("refused", message=repr(error))

    async def write(self, sender: Any, records: list[Any]) -> None:
        sent = [
            sender.send(self.output, each.value.upper(), partition=each.partition)
            for each in records
        ]
        await asyncio.gather(*sent, asyncio.sleep(self.work_s))


COPIERS = {
    "confluent-kafka": ConfluentCopier,
    "kafka-python": KafkaPythonCopier,
    "aiokafka": AiokafkaCopier,
    "minikafka": SdkCopier,
}


def main() -> None:
    given = dict(argument.split("=", 1) for argument in sys.argv[1:])
    try:
        if running := COPIERS[given["library"]](given).run():
            asyncio.run(running)
    except Exception:  # noqa: BLE001  # The supervisor handles every error.
        traceback.print_exc()
        os._exit(1)  # An orderly exit could close a consumer, which commits its position.


if __name__ == "__main__":
    main()
