"""Tests that a share partition archives the offsets that hold no record to deliver."""

import pytest

from minikafka.records.batch import (
    ATTRIBUTES_AT,
    CONTROL_BIT,
    HEADER_BYTES,
    encode_batch,
    read_header,
)
from minikafka.records.builder import build_batch
from minikafka.records.control import EndTransactionMarker, end_transaction_batch
from minikafka.runtime.disk import FileRegion
from minikafka.server.broker_services.share.log_batches import LogBatches
from minikafka.server.broker_services.share.share_partition import AcquireRequest, SharePartition
from minikafka.server.log.formats.placeholders import placeholder
from minikafka.server.log.formats.transaction_index import AbortedTransaction
from minikafka.server.settings.group_configs import DeliveryConfig

CONFIG = DeliveryConfig(100, 5, 10_000, True, True, "earliest")
ABORTED_PRODUCER = 7


class MemoryFile(bytes):
    read_count = 0

    def pread(self, size, position):
        self.read_count += 1
        return self[position : position + size]


def records(offset, count, **fields):
    return build_batch([(0, b"k", b"v", ())] * count, base_offset=offset, **fields)


def compacted(offset, count, span):
    """Return a batch of `span` offsets, of which only the first `count` still have records."""
    batch = records(offset, count)
    header = read_header(batch)._replace(last_offset_delta=span - 1)
    return encode_batch(header, batch[HEADER_BYTES:])


def aborted(offset, count):
    return records(offset, count, producer_id=ABORTED_PRODUCER, transactional=True)


def marker(offset):
    return end_transaction_batch(
        EndTransactionMarker(False, 0),
        producer_id=ABORTED_PRODUCER,
        producer_epoch=0,
        timestamp_ms=0,
        base_offset=offset,
    )


def acquire(partition, *log, limit=None):
    """Acquire whole batches from `log`, or exactly `limit` offsets."""
    file = MemoryFile(b"".join(log))
    transactions = [AbortedTransaction(ABORTED_PRODUCER, 0, 2, 3)]
    batches = LogBatches(FileRegion(file, 0, len(file), 0), transactions)
    demand = AcquireRequest("m", limit or 500, 500, is_record_limit=limit is not None)
    return partition.acquire(demand, batches, CONFIG, 0)


@pytest.mark.parametrize("is_redelivery", [False, True])
@pytest.mark.parametrize(
    ("start", "log", "end"),
    [
        pytest.param(2, [marker(2)], 3, id="marker"),
        pytest.param(0, [aborted(0, 2), marker(2)], 3, id="aborted transaction"),
        pytest.param(0, [marker(3), marker(9)], 10, id="removed batches"),
        pytest.param(0, [placeholder(range(10), 0, 0)], 10, id="empty batch"),
        pytest.param(2, [compacted(0, 2, 10)], 10, id="end of a compacted batch"),
        pytest.param(2, [compacted(0, 2, 10), marker(12)], 13, id="several kinds"),
    ],
)
def test_start_offset_passes_offsets_without_records(start, log, end, is_redelivery):
    partition = SharePartition(start, start, [(start, end - 1, 0, 1)] if is_redelivery else ())
    assert acquire(partition, *log) == []
    assert partition.unwritten().start_offset == end


def test_markers_and_gaps_among_records_are_delivered():
    partition = SharePartition(0, 0)
    log = aborted(0, 2), marker(2), compacted(3, 1, 3), records(8, 1), marker(9)
    assert acquire(partition, *log) == [(2, 9, 1)]


def test_record_limit_skips_a_whole_gap_at_once_and_no_record():
    partition, log = SharePartition(0, 0), (compacted(0, 2, 100), records(100, 1))
    found = [acquire(partition, *log, limit=1) for _ in range(4)]
    assert found == [[(0, 0, 1)], [(1, 1, 1)], [], [(100, 100, 1)]]


@pytest.mark.parametrize(
    "batch",
    [compacted(0, 2_001, 3_000), compacted(0, 2, 3_000)[:-1] + b"!"],
    ids=["large", "corrupt"],
)
def test_gaps_of_a_batch_that_is_not_decoded_are_left_to_the_client(batch):
    assert acquire(SharePartition(2_500, 2_500), batch) == [(2_500, 2_999, 1)]


@pytest.mark.parametrize(
    ("position", "value"),
    [(ATTRIBUTES_AT + 1, CONTROL_BIT), (HEADER_BYTES - 1, 0)],
    ids=["control bit", "record count"],
)
def test_records_behind_a_damaged_header_are_not_archived(position, value):
    batch = bytearray(records(0, 2))
    batch[position] = value
    assert acquire(SharePartition(0, 0), batch) == [(0, 1, 1)]


def test_batch_with_many_released_ranges_is_read_once():
    released = [(offset, offset, 2 * (offset % 2), 1) for offset in range(40)]
    file = MemoryFile(compacted(0, 40, 50))
    batches = LogBatches(FileRegion(file, 0, len(file), 0), ())
    demand, file.read_count = AcquireRequest("m", 20, 20, is_record_limit=True), 0
    acquired = SharePartition(0, 0, released).acquire(demand, batches, CONFIG, 0)
    assert (len(acquired), file.read_count) == (20, 1)
