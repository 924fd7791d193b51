"""Schemas of the ExpireDelegationToken API (key 40), which expires a delegation token or shortens
its lifetime.
"""

from __future__ import annotations

from minikafka.protocol.types import Bytes, Int16, Int32, Int64, Message


class ExpireDelegationTokenRequest(Message, api_key=40, versions=(1, 2), flexible=2):
    hmac: Bytes = b""
    expiry_time_period_ms: Int64 = 0


class ExpireDelegationTokenResponse(Message, api_key=40, versions=(1, 2), flexible=2):
    error_code: Int16 = 0
    expiry_timestamp_ms: Int64 = 0
    throttle_time_ms: Int32 = 0
