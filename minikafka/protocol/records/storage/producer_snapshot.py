"""The schema of a `.snapshot` file, which stores the producer state of a partition."""

from __future__ import annotations

from minikafka.protocol.types import FRESH, Int16, Int32, Int64, Message, Struct, Uint32


class ProducerSnapshot(Message, versions=(1, 1)):
    crc: Uint32 = 0
    producer_entries: list[ProducerEntry] = FRESH


class ProducerEntry(Struct):
    producer_id: Int64 = 0
    epoch: Int16 = 0
    last_sequence: Int32 = 0
    last_offset: Int64 = 0
    offset_delta: Int32 = 0
    timestamp: Int64 = 0
    # This comes from the producer's latest transaction marker, and is -1 before the first.
    coordinator_epoch: Int32 = 0
    # An open transaction holds the last stable offset at or below this one. -1 means that none is
    # open.
    current_txn_first_offset: Int64 = 0
