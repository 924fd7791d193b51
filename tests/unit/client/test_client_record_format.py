"""The producer's encoder writes the same bytes as the general one."""

from random import Random

import pytest

from minikafka.records.builder import build_batch
from minikafka.records.compression import Codec
from minikafka_client.producer.batch import ProducerBatch
from minikafka_client.producer.batch_encoder import BatchEncoder, ProducerIdAndEpoch

# Around the lengths at which the varint of a value or of its record grows.
LENGTHS = ([100], range(70), range(8175, 8195), range(5000))


@pytest.mark.parametrize("count", [1, 6, 64, 65, 300, 8200])
@pytest.mark.parametrize(("codec", "transactional"), [(Codec.NONE, False), (Codec.LZ4, True)])
def test_same_bytes(count: int, codec: Codec, transactional: bool) -> None:
    random = Random(count)
    encoder = BatchEncoder(codec, transactional=transactional)
    for lengths in LENGTHS if count < 1000 else LENGTHS[:2]:
        batch, records, timestamp_ms = ProducerBatch("t", 0, 0.0, 1.0), [], 1 << 40
        batch.sequence = 9
        for _ in range(count):
            if random.random() < 0.02:
                timestamp_ms += random.choice([1, -1, 70, -9000])
            records.append((timestamp_ms, None, random.randbytes(random.choice(lengths)), ()))
            batch.append(records[-1], 0)
        assert encoder.encode(batch, ProducerIdAndEpoch(7, 3)) == build_batch(
            records,
            codec=codec,
            producer_id=7,
            producer_epoch=3,
            base_sequence=9,
            transactional=transactional,
        )
        assert [batch.metadata(n).timestamp_ms for n in range(count)] == [r[0] for r in records]
