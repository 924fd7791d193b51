"""Tests the format of `.checkpoint` snapshot files."""

from struct import pack
from uuid import UUID

import pytest

from minikafka.records.batch import walk
from minikafka.records.builder import build_batch
from minikafka.records.limits import STORED_LIMITS
from minikafka.records.record import decode_batch
from minikafka.server.raft_core.snapshots import (
    Snapshot,
    parse_snapshot_name,
    read_last_contained_ms,
    snapshot_name,
)
from minikafka.server.raft_core.voters import Voter, VoterSet, VoterSetHistory

VOTERS = VoterSet([Voter(1, UUID(int=9), [("CONTROLLER", "h", 9093)], (0, 1)), Voter(2)])


@pytest.mark.parametrize("count", [0, 1, 999, 1000, 1001, 2500])
def test_records_round_trip_in_order(count: int) -> None:
    values = [f"record {n}".encode() for n in range(count)]
    data = Snapshot(values, last_contained_ms=77).encode(epoch=3, wall_ms=99)
    read = Snapshot.decode(data)
    assert [bytes(value) for value in read.values] == values
    assert (read.last_contained_ms, read.kraft_version, read.voters) == (77, 0, None)
    offset = 0
    for _, header in walk(data):
        assert (header.base_offset, header.partition_leader_epoch) == (offset, 3)
        offset = header.next_offset
    assert offset == count + 2


def test_voters_round_trip() -> None:
    snapshot = Snapshot([b"x"], kraft_version=1, voters=VOTERS)
    read = Snapshot.decode(snapshot.encode(epoch=0, wall_ms=1))
    assert read.kraft_version == 1
    assert read.voters is not None
    assert [(v.node_id, v.directory_id, v.endpoints) for v in read.voters] == [
        (v.node_id, v.directory_id, v.endpoints) for v in VOTERS
    ]


def test_truncated_snapshot_is_rejected() -> None:
    data = Snapshot([b"one", b"two"]).encode(epoch=0, wall_ms=1)
    for size in range(len(data)):
        with pytest.raises(ValueError):
            Snapshot.decode(data[:size])


def test_flipped_byte_fails_the_crc() -> None:
    data = bytearray(Snapshot([b"one", b"two"]).encode(epoch=0, wall_ms=1))
    data[140] ^= 1
    with pytest.raises(ValueError, match="CRC"):
        Snapshot.decode(bytes(data))


def test_snapshot_file_names() -> None:
    name = "00000000000000000134-0000000002.checkpoint"
    assert snapshot_name(134, 2) == name
    assert parse_snapshot_name(name) == (134, 2)
    for other in ("bootstrap.checkpoint", "00000000000000000134.log", "1-2", "a-b.checkpoint"):
        assert parse_snapshot_name(other) is None


def test_timestamp_is_read_only_from_a_whole_and_intact_header() -> None:
    data = Snapshot([b"one"], last_contained_ms=77).encode(epoch=0, wall_ms=1)
    _, records_at, footer_at = (position for position, _ in walk(data))
    assert read_last_contained_ms(data) == 77
    damaged = data[:30] + b"!" + data[31:]
    for start in (data[:10], data[: records_at - 1], damaged, data[footer_at:]):
        assert read_last_contained_ms(start) is None


def control(key: bytes, value: bytes) -> bytes:
    return bytes(build_batch([(0, key, value, ())], control=True))


UNKNOWN_CONTROL = control(pack(">hh", 0, 99), b"\0\0")


def test_snapshot_that_starts_with_another_intact_batch_has_no_timestamp() -> None:
    data = Snapshot([b"one"], last_contained_ms=77).encode(epoch=0, wall_ms=1)
    _, records_at, _ = (position for position, _ in walk(data))
    malformed = control(b"", b""), control(pack(">hh", 0, 3), b"")
    header = next(iter(decode_batch(data[:records_at], STORED_LIMITS)))
    imitation = bytes(build_batch([(0, header.key, header.value, ())]))
    for start in (data[records_at:], imitation, UNKNOWN_CONTROL, *malformed):
        assert read_last_contained_ms(start) is None


def test_control_record_of_an_unknown_type_is_skipped() -> None:
    data = Snapshot([b"one"]).encode(epoch=0, wall_ms=1)
    _, _, footer_at = (position for position, _ in walk(data))
    read = Snapshot.decode(data[:footer_at] + UNKNOWN_CONTROL + data[footer_at:])
    assert [bytes(value) for value in read.values] == [b"one"]


def test_static_voters_outlast_the_installation_of_a_snapshot() -> None:
    history = VoterSetHistory(VOTERS, 0)
    history.reset(None, 0)
    assert history.voters is VOTERS
