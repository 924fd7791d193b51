"""What follows from the record of a delegation token (KIP-48).

Its secret, the HMAC, is not in the metadata: each node derives it from the token's id and
`delegation.token.secret.key`.
"""

from __future__ import annotations

import hmac
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from minikafka.protocol.records.metadata.delegation_token_record import DelegationTokenRecord


def token_hmac(secret_key: str, token_id: str) -> bytes:
    """The token's secret; in base64 it is the password of a login."""
    return hmac.digest(secret_key.encode(), token_id.encode(), "sha512")


def is_expired(token: DelegationTokenRecord, wall_ms: int) -> bool:
    """Whether it can neither log in nor be renewed any more."""
    return min(token.expiration_timestamp, token.max_timestamp) < wall_ms
