"""Many producers that use a Python client. go/producer_pool.go describes their commands.

Each command is a method, and `advice` says what the library's documentation advises for an error.
"""

import asyncio
import logging
import os
import sys
import threading
from typing import Any

import aiokafka
import confluent_kafka
import kafka
from member import say

import minikafka_client

REQUEST_TIMEOUT_MS = 3000
DELIVERY_TIMEOUT_MS = 6000
TRANSACTION_TIMEOUT_MS = 30_000
RETRY_BACKOFF_MS = 300


class PooledProducer:
    """What the libraries have in common. A method may return a coroutine."""

    producer: Any

    def __init__(self, given: dict[str, str], name: str, kind: str) -> None:
        self.bootstrap, self.input, self.name = given["bootstrap"], given["topic"], name
        self.options: dict[str, Any] = {"client_id": name, "request_timeout_ms": REQUEST_TIMEOUT_MS}
        self.is_transactional = kind != "plain"
        if self.is_transactional:
            self.options["transactional_id"] = name
            self.options["transaction_timeout_ms"] = TRANSACTION_TIMEOUT_MS
        self.results: list[Any] = []

    def take_results(self) -> list[Any]:
        taken, self.results = self.results, []
        return taken

    def begin(self, _offset: str) -> Any:
        self.take_results()
        return self.producer.begin_transaction()

    def commit(self) -> Any:
        return self.producer.commit_transaction()

    def abort(self) -> Any:
        return self.producer.abort_transaction()

    def advice(self, error: Exception) -> str:
        return "abort"


class DeliveryFailed(Exception):
    """A delivery report of confluent-kafka has an error."""


class Confluent(PooledProducer):
    def open(self, *_: str) -> None:
        consumer = confluent_kafka.Consumer({"group.id": self.name, "log_level": 0})
        self.group = consumer.consumer_group_metadata()
        consumer.close()
        settings = {key.replace("_", "."): value for key, value in self.options.items()} | {
            "bootstrap.servers": self.bootstrap,
            "enable.idempotence": True,
            "linger.ms": 0,
            "socket.timeout.ms": REQUEST_TIMEOUT_MS,
            "request.timeout.ms": REQUEST_TIMEOUT_MS - 1000,  # Only the broker applies this one.
            "message.timeout.ms": DELIVERY_TIMEOUT_MS,
            "retry.backoff.ms": RETRY_BACKOFF_MS,
            # Otherwise librdkafka 2.16 hangs after it has lost its only broker.
            "metadata.recovery.strategy": "none",
            "enable.metrics.push": False,
            "log_level": 0,
        }
        self.producer = confluent_kafka.Producer(settings)
        if self.is_transactional:
            self.producer.init_transactions(30)

    def send(self, value: str) -> None:
        self.producer.produce(
            self.name, value, on_delivery=lambda error, _: self.results.append(error)
        )

    def flush(self) -> None:
        self.producer.flush()
        if errors := [each for each in self.take_results() if each is not None]:
            raise DeliveryFailed(errors)

    def offset(self, offset: str) -> None:
        offsets = [confluent_kafka.TopicPartition(self.input, 0, int(offset))]
        self.producer.send_offsets_to_transaction(offsets, self.group, 20)

    def purge(self) -> None:
        self.producer.purge()

    def close(self) -> None:
        self.producer.purge(blocking=False)
        del self.producer

    def advice(self, error: Exception) -> str:
        if not isinstance(error, confluent_kafka.KafkaException):
            return "abort" if isinstance(error, DeliveryFailed) else "replace"
        if error.args[0].retriable():
            return "retry"
        return "abort" if error.args[0].txn_requires_abort() else "replace"


class Aiokafka(PooledProducer):
    async def open(self, *_: str) -> None:
        self.producer = aiokafka.AIOKafkaProducer(
            bootstrap_servers=self.bootstrap,
            enable_idempotence=True,
            retry_backoff_ms=RETRY_BACKOFF_MS,
            **self.options,
        )
        await self.producer.start()

    async def send(self, value: str) -> None:
        self.results.append(await self.producer.send(self.name, value.encode()))

    async def flush(self) -> None:
        for result in self.take_results():
            if result.cancelled():
                raise TimeoutError
            await result

    async def offset(self, offset: str) -> None:
        offsets = {aiokafka.TopicPartition(self.input, 0): int(offset)}
        await self.producer.send_offsets_to_transaction(offsets, self.name)

    async def purge(self) -> None:
        """Cancel the sends, as `asyncio.timeout` does."""
        for result in self.results:
            result.cancel()

    async def close(self) -> None:
        await self.producer.stop()


class KafkaPython(PooledProducer):
    def open(self, *_: str) -> None:
        self.producer = kafka.KafkaProducer(
            bootstrap_servers=self.bootstrap,
            delivery_timeout_ms=DELIVERY_TIMEOUT_MS,
            retry_backoff_ms=RETRY_BACKOFF_MS,
            metrics_enabled=False,
            **self.options,
        )
        if self.is_transactional:
            self.producer.init_transactions()

    def send(self, value: str) -> None:
        self.results.append(self.producer.send(self.name, value.encode()))

    def flush(self) -> None:
        for result in self.take_results():
            result.get()

    def offset(self, offset: str) -> None:
        position = kafka.OffsetAndMetadata(int(offset), "", -1)
        self.producer.send_offsets_to_transaction(
            {kafka.TopicPartition(self.input, 0): position}, self.name
        )

    def close(self) -> None:
        self.producer.close(timeout=0)

    def advice(self, error: Exception) -> str:
        fatal = kafka.errors.ProducerFencedError, kafka.errors.OutOfOrderSequenceNumberError
        return "replace" if isinstance(error, fatal) else "abort"


class Sdk(PooledProducer):
    consumer: Any = None

    async def open(self, *_: str) -> None:
        self.producer = minikafka_client.Producer(
            self.bootstrap, delivery_timeout_ms=DELIVERY_TIMEOUT_MS, **self.options
        )
        await self.producer.start()
        if self.is_transactional:
            self.consumer = minikafka_client.Consumer(
                self.bootstrap, group=self.name, auto_commit_ms=None, client_id=self.name
            )
            await self.consumer.start()

    async def send(self, value: str) -> None:
        self.producer.post(self.name, value.encode())

    async def flush(self) -> None:
        await self.producer.flush(check=True)

    async def offset(self, offset: str) -> None:
        offsets = {minikafka_client.TopicPartition(self.input, 0): int(offset)}
        await self.producer.send_offsets(self.consumer, offsets)

    async def close(self) -> None:
        await self.producer.close(0)
        if self.consumer is not None:
            await self.consumer.close()

    def advice(self, error: Exception) -> str:
        if isinstance(error, minikafka_client.TransactionOutcomeUnknown):
            return "retry"
        return "replace" if isinstance(error, minikafka_client.ProducerFenced) else "abort"


LIBRARIES = {
    "confluent-kafka": Confluent,
    "aiokafka": Aiokafka,
    "kafka-python": KafkaPython,
    "minikafka": Sdk,
}


def answer(loop: asyncio.AbstractEventLoop, producer: PooledProducer, words: list[str]) -> None:
    """Run a command. Each has its own thread, because two of the libraries block."""
    key, command, *arguments = words
    event, details = "done", {}
    try:
        if asyncio.iscoroutine(result := getattr(producer, command)(*arguments)):
            asyncio.run_coroutine_threadsafe(result, loop).result()
    except Exception as error:  # noqa: BLE001  # The caller receives every error of the library.
        event, details = "refused", {"advice": producer.advice(error), "message": repr(error)}
    loop.call_soon_threadsafe(lambda: say(event, producer=key, **details))


def main() -> None:
    given = dict(argument.split("=", 1) for argument in sys.argv[1:])
    logging.disable()
    loop = asyncio.new_event_loop()
    threading.Thread(target=loop.run_forever, daemon=True).start()
    producers: dict[str, PooledProducer] = {}
    for line in sys.stdin:
        key, command, *arguments = words = line.split()
        if command == "open":
            producers[key] = LIBRARIES[given["library"]](given, *arguments)
        threading.Thread(target=answer, args=(loop, producers[key], words), daemon=True).start()
    os._exit(0)  # A regular exit would wait for the open producers.


if __name__ == "__main__":
    main()
