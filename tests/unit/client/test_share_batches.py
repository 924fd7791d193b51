"""Tests decoding a ShareFetch response. Above all, a record is never acknowledged as a gap."""

import asyncio
from uuid import UUID

import pytest

from minikafka.protocol.messages.share_fetch import AcquiredRecords, PartitionData
from minikafka.records.batch import encode_batch, read_header
from minikafka.records.builder import build_batch
from minikafka.records.limits import CONSUMER_LIMITS
from minikafka_client import CorruptData, TopicPartition
from minikafka_client.share.batches import AcknowledgeType, BatchReader, acknowledgement_ranges
from minikafka_client.share.record import SharePartition

GAP, ACCEPT = AcknowledgeType.GAP, AcknowledgeType.ACCEPT
PARTITION = SharePartition(UUID(int=1), TopicPartition("t", 0))


def batch(first, count, value=b"x", **kind):
    return build_batch([(0, None, value, ())] * count, base_offset=first, **kind)


def read(data, *ranges, reader=None):
    acquired = [
        AcquiredRecords(first_offset=a, last_offset=b, delivery_count=c) for a, b, c in ranges
    ]
    response = PartitionData(records=memoryview(data), acquired_records=acquired)
    return asyncio.run(
        (reader or BatchReader(CONSUMER_LIMITS, check_crcs=True)).read(PARTITION, response)
    )


def test_only_acquired_offsets_count_and_holes_and_markers_are_gaps():
    data = batch(0, 4) + batch(4, 1, control=True) + batch(7, 3)
    records, gaps, unreadable = read(data, (1, 1, 3), (3, 8, 1))
    assert [(each.offset, each.delivery_count) for each in records] == [
        (1, 3),
        (3, 1),
        (7, 1),
        (8, 1),
    ]
    assert (gaps, unreadable) == ([4, 5, 6], [])


@pytest.mark.parametrize(
    "damage",
    [
        lambda data: data[:-1] + b"\xff",
        lambda data: data[:-1],
        lambda data: data[:16] + b"\7" + data[17:],
    ],
    ids=["crc", "cut short", "magic"],
)
def test_unreadable_records_are_not_gaps(damage):
    records, gaps, unreadable = read(batch(0, 2) + damage(batch(2, 2)), (0, 3, 1))
    assert ([each.offset for each in records], gaps) == ([0, 1], [])
    assert [(each.offset, type(each.error)) for each in unreadable] == [
        (2, CorruptData),
        (3, CorruptData),
    ]


def test_a_malformed_batch_with_a_correct_crc_names_the_offset_after_it():
    (record,) = read(encode_batch(read_header(batch(4, 3)), b"\xff" * 24), (5, 5, 1)).unreadable
    assert "seek to 7 to skip the batch" in str(record.error)


def test_a_batch_is_decoded_once_and_only_while_its_header_is_the_same():
    reader, data = BatchReader(CONSUMER_LIMITS, check_crcs=True), batch(0, 4)
    read(data, (0, 0, 1), reader=reader)
    undecodable = data[:-1] + b"\xff"
    assert [each.value for each in read(undecodable, (1, 1, 1), reader=reader).records] == [b"x"]
    other = batch(0, 4, b"y")
    assert [each.value for each in read(other, (2, 2, 1), reader=reader).records] == [b"y"]


def test_acknowledgements_are_runs_of_one_type():
    acknowledgements = {4: ACCEPT, 0: ACCEPT, 1: ACCEPT, 2: GAP}
    assert acknowledgement_ranges(acknowledgements) == [[0, 1, ACCEPT], [2, 2, GAP], [4, 4, ACCEPT]]
