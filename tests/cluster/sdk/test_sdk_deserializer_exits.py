"""A deserializer's GeneratorExit becomes an error, and hangs no blocking read."""

import pytest
from harness.sdk.blocking_clients import Stage

from minikafka_client import ClientError, ConfigError, DeserializationError
from minikafka_client.serialization.interfaces import Deserializer

READS = {
    "records": lambda consumer: [next(iter(consumer))],
    "poll": lambda consumer: consumer.poll(),
    "next_batch": lambda consumer: consumer.next_batch(),
    "batches": lambda consumer: next(consumer.batches()),
}


def deserialize(data):
    if data == b"0":
        raise GeneratorExit
    return int(data)


@pytest.mark.parametrize("read", READS.values(), ids=READS)
def test_the_record_stays_until_a_seek_skips_it(shared_broker, read):
    stage = Stage(shared_broker.bootstrap)
    stage.fill(2)
    with stage.member(value_deserializer=deserialize) as consumer:
        with pytest.raises(DeserializationError, match="GeneratorExit"):
            read(consumer)
        with pytest.raises(ConfigError, match="seek to offset 1"):
            read(consumer)
        consumer.seek(stage.partition, 1)
        assert [record.value for record in read(consumer)] == [1]


def test_an_exit_from_the_preparation_stops_the_consumer(shared_broker):
    class Exits(Deserializer):
        async def prepare(self, payloads, context):
            raise GeneratorExit

        def deserialize(self, data, context):
            return data

    stage = Stage(shared_broker.bootstrap)
    stage.fill(1)
    with (
        stage.member(value_deserializer=Exits()) as consumer,
        pytest.raises(ClientError, match="has raised GeneratorExit"),
    ):
        consumer.poll()
