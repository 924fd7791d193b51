"""Schemas of the RenewDelegationToken API (key 39), which extends the validity of a delegation
token.
"""

from __future__ import annotations

from minikafka.protocol.types import Bytes, Int16, Int32, Int64, Message


class RenewDelegationTokenRequest(Message, api_key=39, versions=(1, 2), flexible=2):
    hmac: Bytes = b""
    # The period counts from now. `delegation.token.expiry.time.ms` caps it, and replaces a value
    # that is not positive.
    renew_period_ms: Int64 = 0


class RenewDelegationTokenResponse(Message, api_key=39, versions=(1, 2), flexible=2):
    error_code: Int16 = 0
    expiry_timestamp_ms: Int64 = 0
    throttle_time_ms: Int32 = 0
