"""Computes the HMAC and the expiry of a delegation token from its record (KIP-48).

The HMAC is the token's secret and is not stored in the metadata. Each node derives it from the
token id and `delegation.token.secret.key`.
"""

from __future__ import annotations

import hmac
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from minikafka.protocol.records.metadata.delegation_token_record import DelegationTokenRecord


def token_hmac(secret_key: str, token_id: str) -> bytes:
    """Return a delegation token's HMAC. Clients use its base64 encoding as their SCRAM password."""
    return hmac.digest(secret_key.encode(), token_id.encode(), "sha512")


def is_expired(token: DelegationTokenRecord, wall_ms: int) -> bool:
    """Return whether a delegation token has expired, after which it cannot be used or renewed."""
    return min(token.expiration_timestamp, token.max_timestamp) < wall_ms
