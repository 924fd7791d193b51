"""The schema of metadata record type 10, which creates or renews a delegation token."""

from __future__ import annotations

from minikafka.protocol.types import FRESH, Int64, Message, String


class DelegationTokenRecord(Message, api_key=10, versions=(0, 0), flexible=0):
    owner: String = ""
    requester: String = ""
    # The principals which can renew this token.
    renewers: list[String] = FRESH
    issue_timestamp: Int64 = 0
    max_timestamp: Int64 = 0
    # The next time at which this token must be renewed.
    expiration_timestamp: Int64 = 0
    token_id: String = ""
