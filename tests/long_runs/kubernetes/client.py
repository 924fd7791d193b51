"""The load, which runs in a pod of the image and can therefore import only the SDK.

    client.py write TOPIC NAME BACKLOG
    client.py read TOPIC

`write` sends BACKLOG records at once and prints a line. It then writes at a steady rate until its
standard input ends, and prints its results as JSON. `read` prints the partition and the key of each
record. A key consists of the writer's name and the record's number in its partition.
"""

import asyncio
import json
import logging
import sys
import time

from minikafka_client import ClientError, Consumer, Producer

BOOTSTRAP = "kafka:9092"
PARTITIONS = 3
VALUE = bytes(1000)
RECORDS_PER_SECOND = 60
_READ_TIMEOUT_S = 90


class Load:
    """Writes numbered records with acks=all and idempotence, which are the SDK's defaults."""

    def __init__(self, producer: Producer, topic: str, name: str) -> None:
        self._producer, self._topic, self._name = producer, topic, name
        self.acknowledged = [0] * PARTITIONS
        self.errors: set[str] = set()
        self.longest_wait_s = 0.0

    async def write_to_each_partition(self, number: int) -> None:
        began_s, key = time.monotonic(), f"{self._name} {number}".encode()
        deliveries = [
            self._producer.send(self._topic, VALUE, key=key, partition=partition)
            for partition in range(PARTITIONS)
        ]
        for partition, delivery in enumerate(deliveries):
            try:
                await delivery
                self.acknowledged[partition] += 1
            except ClientError as error:
                self.errors.add(type(error).__name__)
        self.longest_wait_s = max(self.longest_wait_s, time.monotonic() - began_s)


async def write(topic: str, name: str, backlog_count: int) -> None:
    async with Producer(BOOTSTRAP, delivery_timeout_ms=300_000) as producer:
        load = Load(producer, topic, name)
        number = max(1, backlog_count // PARTITIONS)
        await asyncio.gather(*map(load.write_to_each_partition, range(number)))
        load.longest_wait_s = 0.0
        sys.stdout.write("writing\n")
        sys.stdout.flush()
        input_ended = asyncio.ensure_future(asyncio.to_thread(sys.stdin.read))
        async with asyncio.TaskGroup() as writes:
            while not input_ended.done():
                writes.create_task(load.write_to_each_partition(number))
                number += 1
                await asyncio.wait([input_ended], timeout=PARTITIONS / RECORDS_PER_SECOND)
    json.dump([load.acknowledged, sorted(load.errors), load.longest_wait_s], sys.stdout)


async def read(topic: str) -> None:
    try:
        async with (
            asyncio.timeout(_READ_TIMEOUT_S),
            Consumer(BOOTSTRAP, topic, start="earliest", until="end") as consumer,
        ):
            async for record in consumer:
                sys.stdout.write(f"{record.partition} {(record.key or b'').decode()}\n")
    except (TimeoutError, ClientError) as error:
        # A partition has no leader if all of its copies are gone.
        sys.stderr.write(f"the records that could not be read count as lost: {error!r}\n")


if __name__ == "__main__":
    logging.basicConfig(level=logging.ERROR)  # Each stopped pod causes warnings.
    match sys.argv[1:]:
        case ["write", topic, name, backlog]:
            asyncio.run(write(topic, name, int(backlog)))
        case ["read", topic]:
            asyncio.run(read(topic))
        case _:
            sys.exit(__doc__)
