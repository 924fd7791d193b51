"""A deserializer's GeneratorExit is an error of its record, and hangs no blocking read."""

import pytest
from harness.sdk.blocking_clients import Stage

from minikafka_client import ConfigError, DeserializationError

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
