"""The SDK and the cleaner can read whatever the validator accepts for a compacted topic."""

import asyncio
from contextlib import closing, suppress
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory

from hypothesis import given
from hypothesis import strategies as st
from unit.log.compacting import clean
from unit.log.making import append, open_log, stored
from unit.records.raw import WALL_MS, batch, record, varint

from minikafka.records.batch import walk
from minikafka.records.compression import Codec, compress
from minikafka.records.limits import CONSUMER_LIMITS
from minikafka.records.record import decode_batch, expand
from minikafka.records.validation import InvalidRecordsError, ProduceRules, validate
from minikafka.runtime.disk.local_disk import LocalDisk
from minikafka_client.value_decoder import decode_values

KEYS = st.sampled_from([b"a", b"b", b"", b"long" * 20])
VALUES = st.sampled_from([b"1", b"2", b"", None, bytes(70), bytes(9000)])
RULES = st.builds(
    partial(ProduceRules, compacted=True),
    compression_type=st.sampled_from(["producer", "producer", "uncompressed", "lz4"]),
    timestamp_type=st.sampled_from(["CreateTime", "LogAppendTime"]),
    trusts_compressed=st.booleans(),
)


@st.composite
def batches(draw):
    """Draw a batch with a correct CRC, in which a few numbers or bytes may be unusual or wrong."""
    random = draw(st.randoms(use_true_random=True))

    def number(value):
        if random.random() < 0.03:
            value += random.choice([-14, -1, 1, 64])
        encoded = varint(value)
        while random.random() < 0.1:  # A varint may be longer than necessary.
            encoded = encoded[:-1] + bytes((encoded[-1] | 0x80, 0))
        return encoded

    def field(content):
        return number(-1) if content is None else number(len(content)) + content

    def damaged(data):
        if random.random() < 0.1:
            at = random.randrange(len(data) + 1)
            return data[:at] + random.randbytes(random.randrange(2)) + data[at + 1 :]
        return data

    records = []
    for index in range(draw(st.integers(1, 4))):
        headers = draw(st.lists(st.tuples(KEYS, VALUES), max_size=2))
        fields = b"\0" + number(random.choice([0, 5, 900, -(10**9)])) + number(index)
        fields += field(draw(KEYS)) + field(draw(VALUES)) + number(len(headers))
        fields += b"".join(field(name) + field(value) for name, value in headers)
        records.append(number(len(fields)) + fields)
    codec = draw(st.sampled_from(Codec))
    return batch(
        records, compress=lambda body: damaged(compress(codec, damaged(body))), attributes=codec
    )


def read(log):
    """Return the log's records, on whose values both of the SDK's decoders must agree."""
    data, records = memoryview(stored(log)), []
    for at, header in walk(data):
        one = data[at : at + header.size_bytes]
        records += (decoded := decode_batch(one, CONSUMER_LIMITS))
        values = decode_values(expand(one, header, CONSUMER_LIMITS), header.record_count)
        assert values == [each.value for each in decoded]
    return records


async def write_and_compact(directory, sent, rules):
    with (
        closing(LocalDisk()) as disk,
        closing(open_log(directory, disk=disk, cleanup_policy="compact")) as log,
    ):
        for each in [batch([record(key=b"a")]), *sent]:
            with suppress(InvalidRecordsError):
                append(log, validate(memoryview(bytearray(each)), rules, WALL_MS)[0])
        before = read(log)
        assert len(before) == log.log_end_offset
        log.roll(WALL_MS)
        assert await clean(disk, log, wall_ms=WALL_MS + 3_600_000) == log.log_end_offset
        latest = {each.key: index for index, each in enumerate(before)}
        assert read(log) == [before[index] for index in sorted(latest.values())]


@given(st.lists(batches(), min_size=1, max_size=8), RULES)
def test_accepted_batches_can_be_read_and_compacted(sent, rules):
    with TemporaryDirectory() as directory:
        asyncio.run(write_and_compact(Path(directory, "t-0"), sent, rules))
