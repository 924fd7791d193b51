"""The schema of metadata record type 26, which deletes a delegation token."""

from __future__ import annotations

from minikafka.protocol.types import Message, String


class RemoveDelegationTokenRecord(Message, api_key=26, versions=(0, 0), flexible=0):
    token_id: String = ""
