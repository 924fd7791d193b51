"""The schema of metadata record type 10, which creates or renews a delegation token."""

from __future__ import annotations

from minikafka.protocol.types import FRESH, Int64, Message, String


class DelegationTokenRecord(Message, api_key=10, versions=(0, 0), flexible=0):
    owner: String = ""
    requester: String = ""
    # Each entry has the form `User:name`. The owner can renew the token without being listed.
    renewers: list[String] = FRESH
    issue_timestamp: Int64 = 0
    max_timestamp: Int64 = 0
    # A Unix time in milliseconds, which renewals can move up to `max_timestamp`.
    expiration_timestamp: Int64 = 0
    token_id: String = ""
