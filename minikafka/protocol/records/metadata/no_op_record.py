"""The schema of metadata record type 20, which changes nothing.

The controller writes it periodically so that metadata lag can be measured.
"""

from __future__ import annotations

from minikafka.protocol.types import Message


class NoOpRecord(Message, api_key=20, versions=(0, 0), flexible=0):
    """Advances the metadata log without changing anything. The record has no fields."""
