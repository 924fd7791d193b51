"""A run of small batches decodes as its batches do one by one, even if some are malformed."""

from random import Random

import pytest

from minikafka.protocol.messages.fetch import PartitionData
from minikafka.records.batch import HEADER_BYTES, encode_batch, read_header
from minikafka.records.builder import build_batch
from minikafka.records.control import EndTransactionMarker, end_transaction_batch
from minikafka.records.limits import CONSUMER_LIMITS
from minikafka_client.consumer.batch_run import BatchRun
from minikafka_client.consumer.completed_fetch import buffer_records
from minikafka_client.consumer.partition_state import Bound, PartitionState
from minikafka_client.errors import CorruptData
from minikafka_client.fetched import TopicPartition

LIMITS = [
    *[CONSUMER_LIMITS] * 4,
    CONSUMER_LIMITS._replace(bytes=400),
    CONSUMER_LIMITS._replace(records=2),
    CONSUMER_LIMITS._replace(headers=3),
]


def random_record(random):
    key, value = (random.choice([None, random.randbytes(random.randrange(n))]) for n in (70, 150))
    headers = [
        (random.choice("aab"), random.choice([None, b"", b"12", b"34"]))
        for _ in range(random.choice([0, 1, 1, 2]))
    ]
    return 10**12 + random.choice([0, 1, -70, 9000]), key, value, headers


def malformed(random, batch):
    """Damage the count or the body, and keep the CRC valid."""
    header, body = read_header(batch), bytearray(batch[HEADER_BYTES:])
    at = random.randrange(len(body))
    match random.randrange(4):
        case 0:
            header = header._replace(record_count=header.record_count + random.choice([-2, -1, 1]))
        case 1:
            body[at] ^= 1 << random.randrange(8)
        case 2:
            body[at : at + 1] = random.choice([b"", b"\0\0", b"\x80\0"])
        case 3:
            del body[at:]
    return encode_batch(header, bytes(body))


def random_log(random):
    offset, damage, variety = 0, random.choice([0, 0.02, 0.2]), random.choice([0, 0.3])
    for _ in range(random.choice([3, 20, 60])):
        count = random.choice([1, 1, 1, 1, 2, 3, 8, 9])
        batch = build_batch(
            [random_record(random) for _ in range(count)],
            base_offset=offset,
            codec=random.randrange(5) if random.random() < variety else 0,
            append_time=7 if random.random() < variety else None,
        )
        if random.random() < variety / 3:
            batch = encode_batch(read_header(batch)._replace(record_count=0), b"")
        elif random.random() < damage:
            batch = malformed(random, batch)
        yield batch
        offset += count + random.choice([0, 0, 3])
        if random.random() < variety:
            marker, ids = EndTransactionMarker(True, 0), {"producer_id": 1, "producer_epoch": 0}
            yield end_transaction_batch(marker, timestamp_ms=1, base_offset=offset, **ids)
            offset += 1


def records_of(*batches):
    try:
        return [record for batch in batches for record in batch]
    except CorruptData:
        return None


@pytest.mark.parametrize("seed", range(5))
def test_run_has_the_records_of_its_batches_and_fails_if_one_does(seed):
    random, outcomes = Random(seed), set()
    for _ in range(100):
        first, bound = random.choice([0, random.randrange(9)]), random.choice([10**9, 40])
        state = PartitionState(TopicPartition("t", 0), None, fetch_offset=first, bound=Bound(bound))
        response = PartitionData(records=memoryview(b"".join(random_log(random))))
        limits = random.choice(LIMITS)
        buffer_records(state, response, read_committed=False, check_crcs=True, limits=limits)
        for run in state.batches:
            if isinstance(run, BatchRun):
                expected = records_of(*run.split())
                assert records_of(run) == expected
                outcomes.add(expected is None)
    assert outcomes == {False, True}


@pytest.mark.parametrize("counts", [(3, 3, 3), (4, 1), (1, 4)])
def test_reused_headers_count_towards_the_limit_of_their_own_batch(counts):
    """A run and its batches share one decoder, so comparing them would not show this."""
    record, limits = (1, None, b"v", [("a", b"12")]), CONSUMER_LIMITS._replace(headers=3)
    # The first batch of a response never joins a run.
    log = [build_batch([record] * n, base_offset=10 * at) for at, n in enumerate([1, *counts])]
    state = PartitionState(TopicPartition("t", 0), None, fetch_offset=0)
    response = PartitionData(records=memoryview(b"".join(log)))
    buffer_records(state, response, read_committed=False, check_crcs=True, limits=limits)
    _, run = state.batches
    if max(counts) <= limits.headers:
        assert [each.headers for each in run] == [(("a", b"12"),)] * sum(counts)
    else:
        with pytest.raises(CorruptData, match="max_decompressed_headers"):
            list(run)
