"""Tests decoding a ShareFetch response. Above all, a record is never acknowledged as a gap."""

import pytest

from minikafka.protocol.messages.share_fetch import AcquiredRecords, PartitionData
from minikafka.records.builder import build_batch
from minikafka_client import CorruptData, TopicPartition
from minikafka_client.share.batches import AcknowledgeType, acknowledgement_ranges, read_acquired

GAP, ACCEPT, RELEASE = AcknowledgeType.GAP, AcknowledgeType.ACCEPT, AcknowledgeType.RELEASE


def batch(first, count, **kind):
    return build_batch([(0, None, b"x", ())] * count, base_offset=first, **kind)


def read(data, *ranges):
    acquired = [
        AcquiredRecords(first_offset=a, last_offset=b, delivery_count=c) for a, b, c in ranges
    ]
    response = PartitionData(records=memoryview(data), acquired_records=acquired)
    return read_acquired(TopicPartition("t", 0), response, check_crcs=True)


def test_only_acquired_offsets_count_and_holes_and_markers_are_gaps():
    data = batch(0, 4) + batch(4, 1, control=True) + batch(7, 3)
    records, others, error = read(data, (1, 1, 3), (3, 8, 1))
    assert [(each.offset, each.delivery_count) for each in records] == [
        (1, 3),
        (3, 1),
        (7, 1),
        (8, 1),
    ]
    assert (others, error) == ({4: GAP, 5: GAP, 6: GAP}, None)


@pytest.mark.parametrize(
    "damage",
    [
        lambda data: data[:-1] + b"\xff",
        lambda data: data[:-1],
        lambda data: data[:16] + b"\7" + data[17:],
    ],
    ids=["crc", "cut short", "magic"],
)
def test_unreadable_records_are_released(damage):
    records, others, error = read(batch(0, 2) + damage(batch(2, 2)), (0, 3, 1))
    assert [each.offset for each in records] == [0, 1]
    assert others == {2: RELEASE, 3: RELEASE}
    assert error is None or isinstance(error, CorruptData)


def test_acknowledgements_are_runs_of_one_type():
    acknowledgements = {4: ACCEPT, 0: ACCEPT, 1: ACCEPT, 2: GAP}
    assert acknowledgement_ranges(acknowledgements) == [[0, 1, ACCEPT], [2, 2, GAP], [4, 4, ACCEPT]]
