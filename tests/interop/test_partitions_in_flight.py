"""The number of partitions for which a producer can wait at once, and thus share a flush.

docs/operating/durability.md#the-price-of-flushing gives the limit of an idempotent librdkafka
producer, and its remedies.
"""

import asyncio

import confluent_kafka
import pytest
from harness.brokers.broker import new_id
from harness.protocol.relay import Proxy
from harness.waiting import TIMEOUT_S

from minikafka.protocol import codec, framing
from minikafka.protocol.apis import ApiKey
from minikafka.protocol.messages.produce import ProduceRequest
from minikafka_client import blocking

LONG_LINGER_MS = 10_000


class SlowFlush(Proxy):
    """Withholds the acknowledgements until `awaited` partitions are in flight at once."""

    def __init__(self, broker, awaited):
        super().__init__(broker)
        self.most_in_flight = 0
        self._awaited, self._in_flight, self._reached = awaited, 0, asyncio.Event()

    async def _forward(self, client, broker):
        requests = asyncio.Queue()
        answering = asyncio.create_task(self._answer(client, broker, requests))
        self._tasks.add(answering)
        while True:
            broker.writer.write(frame := await client.read_frame())
            header, body = framing.split_request(frame[4:])
            api, partitions = ApiKey(header.request_api_key), 0
            if api == ApiKey.PRODUCE:
                request, _ = codec.decode(
                    ProduceRequest, header.request_api_version, frame[4:], body
                )
                partitions = sum(len(topic.partition_data) for topic in request.topic_data)
            self._in_flight += partitions
            self.most_in_flight = max(self.most_in_flight, self._in_flight)
            if self._in_flight >= self._awaited:
                self._reached.set()
            requests.put_nowait((api, partitions))

    async def _answer(self, client, broker, requests):
        while True:
            api, partitions = await requests.get()
            response = await broker.read_frame()
            if partitions:
                await self._reached.wait()
            self._in_flight -= partitions
            client.writer.write(self._for_client(api, response))


def write_with_librdkafka(bootstrap, topic, partitions):
    producer = confluent_kafka.Producer(
        {"bootstrap.servers": bootstrap, "enable.idempotence": True}
    )
    errors = []
    for index in range(partitions):
        producer.produce(topic, b"v", partition=index, on_delivery=lambda e, _: errors.append(e))
    producer.flush(TIMEOUT_S)
    assert errors == [None] * partitions


def write_with_the_sdk(bootstrap, topic, partitions):
    with blocking.Producer(bootstrap, linger_ms=LONG_LINGER_MS) as producer:
        for index in range(partitions):
            producer.post(topic, b"v", partition=index)
        producer.flush()


@pytest.mark.parametrize(
    ("write", "partitions", "in_flight"),
    [(write_with_librdkafka, 40, 5), (write_with_librdkafka, 5, 5), (write_with_the_sdk, 40, 40)],
)
async def test_partitions_that_share_one_flush(broker, write, partitions, in_flight):
    topic = f"t{new_id()}"
    with broker.connect() as wire:
        wire.create_topic(topic, partitions)
    async with SlowFlush(broker, in_flight) as proxy:
        await asyncio.to_thread(write, proxy.bootstrap, topic, partitions)
    assert proxy.most_in_flight == in_flight
