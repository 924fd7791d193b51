"""The schema of metadata record type 24, which commits a metadata transaction (KIP-868)."""

from __future__ import annotations

from minikafka.protocol.types import Message


class EndTransactionRecord(Message, api_key=24, versions=(0, 0), flexible=0):
    """Marks the end of a metadata transaction. The record has no fields."""
