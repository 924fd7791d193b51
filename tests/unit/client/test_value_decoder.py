"""Extracting only the values of a batch gives the same values as decoding whole records."""

from contextlib import suppress
from random import Random

from minikafka.records.batch import HEADER_BYTES
from minikafka.records.builder import build_batch
from minikafka.records.errors import CorruptRecordError
from minikafka.records.record import Headers, decode_records
from minikafka_client.value_decoder import decode_keys, decode_values

Fields = tuple[int, bytes | None, bytes | None, Headers]


def runs(random: Random) -> list[Fields]:
    def payload(size: int | None) -> bytes | None:
        return None if size is None else random.randbytes(size)

    records: list[Fields] = []
    for _ in range(random.randint(1, 4)):
        key, value = random.choices([None, 0, 1, 2, 63, 64, 100, 8200], k=2)
        headers: Headers = random.choice([(), (("h", b"1"),)])
        time_ms = random.choice([1000, 1050, 9, 1 << 40])
        count = random.choice([1, 15, 16, 70])
        records += [(time_ms + n // 4, payload(key), payload(value), headers) for n in range(count)]
    return records


def test_values_and_keys_are_decoded_for_any_mix_of_record_layouts() -> None:
    for seed in range(200):
        records = runs(Random(seed))
        body = build_batch(records)[HEADER_BYTES:]
        assert decode_values(body, len(records)) == [each[2] for each in records], seed
        assert decode_keys(body, len(records)) == [each[1] for each in records], seed


def test_damaged_batch_gives_none_or_the_full_decoders_values() -> None:
    sound = build_batch([(0, b"k", b"value", ())] * 20)
    for at in range(HEADER_BYTES, len(sound)):
        for bit in (1, 2, 0x80):
            batch = sound[:at] + bytes([sound[at] ^ bit]) + sound[at + 1 :]
            values = decode_values(batch[HEADER_BYTES:], 20)
            keys = decode_keys(batch[HEADER_BYTES:], 20)
            with suppress(CorruptRecordError):
                assert values == [each.value for each in decode_records(batch)]
                assert keys == [each.key for each in decode_records(batch)]
    assert decode_values(sound[HEADER_BYTES:], 19) is None
    assert decode_keys(sound[HEADER_BYTES:], 19) is None
