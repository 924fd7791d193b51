"""Encodes and decodes control records, the internal records that Kafka writes into a log.

Control records are stored in batches that have the control bit set. Their key is (int16 version,
int16 type). They occupy offsets, are never compressed, and are hidden from applications. Readers
skip unknown types.

Types 0 and 1 end a transaction in a partition. Types 2 to 6 belong to KRaft, and this module treats
their values as opaque bytes. Their schemas (`LeaderChangeMessage` and others, all encoded in
version 0) are in `minikafka.protocol.records.raft`.
"""

from collections.abc import Iterable
from enum import IntEnum
from struct import Struct
from typing import NamedTuple

from minikafka.protocol.types import Buffer
from minikafka.records.batch import NO_LEADER_EPOCH
from minikafka.records.builder import build_batch
from minikafka.records.errors import CorruptRecordError

_KEY = Struct(">hh")
_END_TRANSACTION = Struct(">hi")
_VERSION = 0


class ControlType(IntEnum):
    """The type of a control record, which is the second field of the record's key."""

    ABORT = 0
    COMMIT = 1
    LEADER_CHANGE = 2
    SNAPSHOT_HEADER = 3
    SNAPSHOT_FOOTER = 4
    KRAFT_VERSION = 5
    KRAFT_VOTERS = 6


class EndTransactionMarker(NamedTuple):
    """The content of a transaction marker: whether the transaction committed, and the epoch of the
    transaction coordinator.
    """

    committed: bool
    coordinator_epoch: int


def encode_control_key(control_type: int) -> bytes:
    return _KEY.pack(_VERSION, control_type)


def decode_control_key(key: Buffer | None) -> int:
    """Return the type from a control record's key, ignoring the key's version.

    The result is not necessarily a member of `ControlType`. Raises `CorruptRecordError` if the key
    is missing or too short.
    """
    if key is None or len(key) < _KEY.size:
        raise CorruptRecordError("the key of a control record is missing or too short")
    control_type: int = _KEY.unpack_from(key)[1]
    return control_type


def decode_end_transaction(key: Buffer | None, value: Buffer | None) -> EndTransactionMarker | None:
    """Decode a transaction marker. Return None if the control record has a different type.

    Raises `CorruptRecordError` if the key or the value is too short.
    """
    control_type = decode_control_key(key)
    if control_type not in (ControlType.ABORT, ControlType.COMMIT):
        return None
    if value is None or len(value) < _END_TRANSACTION.size:
        raise CorruptRecordError("the transaction marker has no coordinator epoch")
    _, coordinator_epoch = _END_TRANSACTION.unpack_from(value)
    return EndTransactionMarker(control_type == ControlType.COMMIT, coordinator_epoch)


def end_transaction_batch(
    marker: EndTransactionMarker,
    *,
    producer_id: int,
    producer_epoch: int,
    timestamp_ms: int,
    base_offset: int = 0,
    leader_epoch: int = NO_LEADER_EPOCH,
) -> bytes:
    """Build the control batch that ends a producer's transaction in a partition.

    The batch has no sequence number.
    """
    control_type = ControlType.COMMIT if marker.committed else ControlType.ABORT
    value = _END_TRANSACTION.pack(_VERSION, marker.coordinator_epoch)
    return build_batch(
        [(timestamp_ms, encode_control_key(control_type), value, ())],
        base_offset=base_offset,
        leader_epoch=leader_epoch,
        producer_id=producer_id,
        producer_epoch=producer_epoch,
        transactional=True,
        control=True,
    )


def control_batch(
    records: Iterable[tuple[int, bytes]],
    *,
    timestamp_ms: int,
    base_offset: int = 0,
    leader_epoch: int = NO_LEADER_EPOCH,
) -> bytes:
    """Build a batch of KRaft control records from (type, encoded value) pairs."""
    return build_batch(
        [(timestamp_ms, encode_control_key(kind), value, ()) for kind, value in records],
        base_offset=base_offset,
        leader_epoch=leader_epoch,
        control=True,
    )
