"""A process whose clients keep every kind of log busy, and note in the ledger what they learn.

The clients are confluent-kafka's, so that no mistake of minikafka can cancel itself out.
"""

import itertools
import json
import os
import struct
import subprocess
import sys
import threading
import time
import traceback
from collections.abc import Callable, Iterator, Mapping
from concurrent.futures import Future
from contextlib import contextmanager
from pathlib import Path
from random import Random
from typing import Any, NamedTuple

from confluent_kafka import Consumer, KafkaError, KafkaException, Message, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic, OffsetSpec  # type: ignore[attr-defined]
from harness.protocol import wire
from harness.waiting import TIMEOUT_S

from long_runs.power_cuts import topics
from long_runs.power_cuts.ledger import Partition, note

EARLIEST: OffsetSpec = OffsetSpec.earliest()  # type: ignore[no-untyped-call]
LATEST: OffsetSpec = OffsetSpec.latest()  # type: ignore[no-untyped-call]
_ALTER_REPLICA_LOG_DIRS = 34


class Job(NamedTuple):
    """The arguments of the workload, in types that JSON can hold."""

    log_dirs: dict[str, list[str]]
    """The log directories of the node at each address."""
    ledger: str
    first_number: int
    """The workload numbers its records and transactions from here."""
    seed: float

    @property
    def bootstrap(self) -> str:
        return ",".join(self.log_dirs)


def client_settings(bootstrap: str, **more: object) -> dict[str, Any]:
    """Return settings for a client that reconnects quickly. Underscores stand for dots."""
    settings = {"bootstrap.servers": bootstrap, "log_level": 0, "reconnect.backoff.max.ms": 200}
    settings["enable.sparse.connections"] = False
    return settings | {key.replace("_", "."): value for key, value in more.items()}


def new_consumer(bootstrap: str, group: str, **more: object) -> Consumer:
    usual = {"group_id": group, "enable_auto_commit": False, "fetch_wait_max_ms": 100}
    return Consumer(client_settings(bootstrap, check_crcs=True, **usual, **more))


def result_of[T](futures: Mapping[Any, Future[T]]) -> T:
    """Wait for the result of an admin request that has one item."""
    (future,) = futures.values()
    return future.result(TIMEOUT_S)


def _send(producer: Producer, ledger: Path, partition: Partition, name: str) -> None:
    def on_delivery(error: KafkaError | None, message: Message) -> None:
        offset = message.offset()
        # The response to a duplicate may lack the offset.
        if error is None and offset is not None and offset >= 0:
            note(ledger, "stored", *partition, offset, name)

    value = topics.value_of(name)
    producer.produce(partition.topic, value, partition=partition.number, on_delivery=on_delivery)


class Shop:
    """The transactional producer. Creating one ends the transaction of its predecessor."""

    def __init__(self, bootstrap: str, ledger: Path) -> None:
        self._ledger = ledger
        settings = client_settings(bootstrap, linger_ms=0, retry_backoff_ms=20)
        self._producer = Producer(settings | {"transactional.id": topics.TRANSACTIONAL_ID})
        self._producer.init_transactions(TIMEOUT_S)
        consumer = new_consumer(bootstrap, topics.TRANSACTIONAL_GROUP)
        self._group = consumer.consumer_group_metadata()
        consumer.close()

    def transact(self, number: int, *, commits: bool) -> None:
        """Write to two topics, and commit `number` as an offset, all in one transaction."""
        producer = self._producer
        producer.begin_transaction()
        partitions = itertools.cycle(topics.TRANSACTIONAL)
        for index in range(topics.RECORDS_PER_TRANSACTION):
            _send(producer, self._ledger, next(partitions), f"{number}.{index}")
        offsets = [TopicPartition(*topics.LONG, number)]
        producer.send_offsets_to_transaction(offsets, self._group, TIMEOUT_S)
        producer.flush(TIMEOUT_S)
        if commits:
            note(self._ledger, "committing", number)
            producer.commit_transaction(TIMEOUT_S)
            note(self._ledger, "committed", number)
        else:
            producer.abort_transaction(TIMEOUT_S)


class _Clients:
    """Each public method is one client's endless loop."""

    def __init__(self, job: Job) -> None:
        self._job = job
        self._ledger = Path(job.ledger)
        self._numbers = itertools.count(job.first_number)
        self._random = Random(job.seed)

    @contextmanager
    def _changing(self, key: str, value: str | None) -> Iterator[None]:
        note(self._ledger, "changing", key, value)
        yield
        note(self._ledger, "changed", key, value)

    def _producer(self, **more: object) -> Producer:
        usual = {"enable_idempotence": True, "linger_ms": 0, "retry_backoff_ms": 20}
        return Producer(client_settings(self._job.bootstrap, **usual, **more))

    def produce(self) -> None:
        producer = self._producer(batch_num_messages=1)
        while True:
            for partition in (*[topics.LONG] * 4, topics.PADDED, topics.PADDED, topics.TRIMMED):
                _send(producer, self._ledger, partition, str(next(self._numbers)))
            producer.flush()
            time.sleep(0.03)

    def produce_bursts(self) -> None:
        """Write to logs that retention empties between two bursts."""
        producer = self._producer()
        while True:
            for partition in topics.PURGED:
                _send(producer, self._ledger, partition, str(next(self._numbers)))
            producer.flush()
            time.sleep(0.6)

    def overwrite_keys(self) -> None:
        producer = self._producer()
        errors: list[KafkaError | None] = []
        while True:
            key = str(self._random.randrange(20))
            name = None if self._random.random() < 0.2 else str(next(self._numbers))
            value = None if name is None else topics.value_of(name)
            with self._changing(f"the key {key}", name):
                producer.produce(
                    topics.TABLE.topic, value, key, on_delivery=lambda e, _: errors.append(e)
                )
                producer.flush()
                if (error := errors.pop()) is not None:
                    raise KafkaException(error)
            time.sleep(0.02)

    def transact(self) -> None:
        shop = Shop(self._job.bootstrap, self._ledger)
        while True:
            shop.transact(next(self._numbers), commits=self._random.random() < 0.6)
            time.sleep(0.03)

    def consume(self) -> None:
        """Commit offsets, and read records, which must be as durable as acknowledged ones."""
        consumer = new_consumer(self._job.bootstrap, topics.PLAIN_GROUP)
        consumer.assign([TopicPartition(*topics.PADDED, -1)])
        while True:
            for message in consumer.consume(100, 0.06):
                if message.error() is None:
                    name = topics.name_of(message.value() or b"")
                    note(self._ledger, "stored", *topics.PADDED, message.offset(), name)
            number = next(self._numbers)
            with self._changing("the committed offset", str(number)):
                offsets = [TopicPartition(*topics.LONG, number)]
                (result,) = consumer.commit(offsets=offsets, asynchronous=False)
                if result.error is not None:
                    raise KafkaException(result.error)

    def administer(self) -> None:
        admin = AdminClient(client_settings(self._job.bootstrap))
        while True:
            self._recreate_topic(admin)
            self._delete_records(admin)
            self._move_log()
            time.sleep(0.3)

    def _recreate_topic(self, admin: AdminClient) -> None:
        """Create a topic of which one partition gets a record, and the other stays unused."""
        name, number = self._random.choice(topics.BRIEF_TOPICS), str(next(self._numbers))
        if name in admin.list_topics(timeout=TIMEOUT_S).topics:
            with self._changing(f"the topic {name}", None):
                result_of(admin.delete_topics([name]))
        configs = {"retention.bytes": number}
        with self._changing(f"the topic {name}", number):
            topic = NewTopic(name, 2, config=configs)
            result_of(admin.create_topics([topic]))
        producer = self._producer(message_timeout_ms=1000)
        _send(producer, self._ledger, Partition(name), number)
        producer.flush()

    def _delete_records(self, admin: AdminClient) -> None:
        end = result_of(admin.list_offsets({TopicPartition(*topics.TRIMMED): LATEST}))
        offset = max(0, end.offset - self._random.choice((0, 5, 30)))
        note(self._ledger, "trimming", offset)
        result_of(admin.delete_records([TopicPartition(*topics.TRIMMED, offset)]))
        note(self._ledger, "trimmed", offset)

    def _move_log(self) -> None:
        """Move a log to one of its node's disks. confluent-kafka has no call for this."""
        address, log_dirs = self._random.choice(list(self._job.log_dirs.items()))
        topic = self._random.choice([*topics.CONFIGS, "__consumer_offsets", "__transaction_state"])
        one, partition = struct.pack(">i", 1), struct.pack(">i", 0)
        body = one + wire.string(self._random.choice(log_dirs))
        body += one + wire.string(topic) + one + partition
        host, port = address.split(":")
        with wire.Wire(host, int(port)) as connection:
            connection.ask(wire.request(_ALTER_REPLICA_LOG_DIRS, 1, body))


def _restart_after_errors(client: Callable[[], None]) -> None:
    while True:
        try:
            client()
        except KafkaException, OSError:
            traceback.print_exc(limit=-1)
        time.sleep(0.2)


@contextmanager
def running(job: Job, output: Path) -> Iterator[subprocess.Popen[bytes]]:
    """Run the workload during the block, and then kill it."""
    command = [sys.executable, "-m", __name__, json.dumps(job)]
    with (
        output.open("ab") as file,
        subprocess.Popen(command, stdin=subprocess.PIPE, stderr=file) as process,
    ):
        try:
            yield process
        finally:
            process.kill()


def main() -> None:
    def exit_after_bug(failure: threading.ExceptHookArgs) -> None:
        traceback.print_exception(failure.exc_value)
        os._exit(1)

    threading.excepthook = exit_after_bug
    clients = _Clients(Job(*json.loads(sys.argv[1])))
    for client in (
        clients.produce,
        clients.produce_bursts,
        clients.overwrite_keys,
        clients.transact,
        clients.consume,
        clients.administer,
    ):
        threading.Thread(target=_restart_after_errors, args=[client], daemon=True).start()
    sys.stdin.read()  # This returns if the run is killed.
    os._exit(0)


if __name__ == "__main__":
    main()
