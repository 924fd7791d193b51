"""Every kind of consumer refuses a batch that exceeds a `max_decompressed_*` option."""

import asyncio

import pytest

from minikafka.testing import connect
from minikafka_client import (
    Consumer,
    CorruptData,
    Producer,
    Service,
    ShareConsumer,
    ShareService,
    blocking,
)

EXCEEDED = [
    {"max_decompressed_bytes": 3000},
    {"max_decompressed_records": 2},
    {"max_decompressed_headers": 5},
]
SUFFICIENT = {
    "max_decompressed_bytes": 3100,
    "max_decompressed_records": 3,
    "max_decompressed_headers": 6,
}
QUICK = {"start": "earliest", "fetch_max_wait_ms": 50}


@pytest.fixture(scope="module")
def kafka(clusters):
    """Provide a cluster whose topic t holds one compressed batch of three records."""
    cluster = clusters(1)
    cluster.create_topic("t")

    async def write():
        async with Producer(cluster.bootstrap, compression="gzip", linger_ms=60_000) as producer:
            for _ in range(3):
                producer.send("t", bytes(1000), headers=[("a", b""), ("b", None)])

    asyncio.run(write())
    return cluster


@pytest.mark.parametrize("kind", [Consumer, ShareConsumer])
@pytest.mark.parametrize("option", EXCEEDED)
def test_the_error_names_the_option(kafka, kind, option):
    (name,) = option
    group = {"group": name} if kind is ShareConsumer else {}

    async def read():
        async with kind(kafka.bootstrap, "t", **group, **QUICK, **option) as consumer:
            await anext(aiter(consumer))

    with pytest.raises(CorruptData, match=f"t-0 at offset 0: .* {name} .* seek to 3 to skip"):
        asyncio.run(read())


@pytest.mark.parametrize("kind", [blocking.Consumer, blocking.ShareConsumer])
def test_blocking_consumers_have_the_limits(kafka, kind):
    with (
        kind(kafka.bootstrap, "t", group=kind.__name__, **QUICK, **EXCEEDED[2]) as consumer,
        pytest.raises(CorruptData, match="max_decompressed_headers"),
    ):
        next(iter(consumer))


def test_a_batch_may_reach_the_limits_and_the_kit_passes_them_on(kafka):
    with connect(Consumer, kafka.bootstrap, "t", **QUICK, **SUFFICIENT) as consumer:
        assert [record.offset for record in consumer.next_batch()] == [0, 1, 2]
    with (
        connect(Consumer, kafka.bootstrap, "t", **QUICK, **EXCEEDED[0]) as consumer,
        pytest.raises(CorruptData, match="max_decompressed_bytes"),
    ):
        consumer.next_batch().rest_from(0).values()


@pytest.mark.parametrize("kind", [Service, ShareService])
def test_a_service_stops_at_the_batch(kafka, kind):
    options = {"group": kind.__name__, "dead_letter_topic": None, **QUICK, **EXCEEDED[1]}
    service = kind(print, kafka.bootstrap, "t", **options)
    with pytest.raises(CorruptData, match="max_decompressed_records"):
        asyncio.run(service.run())
