"""Schemas of the CreateDelegationToken API (key 38), which issues a delegation token (KIP-48).

Version 3 adds the owner's principal to the request and the requester's to the response.
"""

from __future__ import annotations

from typing import Annotated

from minikafka.protocol.types import (
    FRESH,
    Bytes,
    Int16,
    Int32,
    Int64,
    Message,
    String,
    Struct,
    since,
)


class CreateDelegationTokenRequest(Message, api_key=38, versions=(1, 3), flexible=2):
    owner_principal_type: Annotated[String | None, since(3)] = ""
    # Without a name, the caller becomes the owner, and the type is ignored.
    owner_principal_name: Annotated[String | None, since(3)] = ""
    renewers: list[CreatableRenewers] = FRESH
    # `delegation.token.max.lifetime.ms` caps this value, and replaces one that is not positive.
    max_lifetime_ms: Int64 = 0


class CreatableRenewers(Struct):
    principal_type: String = ""
    principal_name: String = ""


class CreateDelegationTokenResponse(Message, api_key=38, versions=(1, 3), flexible=2):
    error_code: Int16 = 0
    principal_type: String = ""
    principal_name: String = ""
    token_requester_principal_type: Annotated[String, since(3)] = ""
    token_requester_principal_name: Annotated[String, since(3)] = ""
    issue_timestamp_ms: Int64 = 0
    expiry_timestamp_ms: Int64 = 0
    max_timestamp_ms: Int64 = 0
    token_id: String = ""
    hmac: Bytes = b""
    throttle_time_ms: Int32 = 0
