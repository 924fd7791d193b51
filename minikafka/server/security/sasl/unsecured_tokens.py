"""Creates and validates unsigned JWTs (RFC 7515, appendix A.5), Kafka's OAUTHBEARER default.

Anyone can create such a token with any name, so use them only for development. The JAAS options
`unsecuredLogin…` control token creation, and `unsecuredValidator…` control validation (KIP-255).
"""

from __future__ import annotations

import json
from base64 import urlsafe_b64encode
from typing import TYPE_CHECKING, Any

from minikafka.server.security.sasl.oauthbearer import (
    InvalidToken,
    authenticate_claims,
    time_claim_ms,
)
from minikafka.text.base64url import decode_base64url

if TYPE_CHECKING:
    from collections.abc import Mapping

    from minikafka.server.security.sasl.mechanism import Authenticated


class UnsecuredValidator:
    """Accepts unsigned tokens (Kafka's OAuthBearerUnsecuredValidatorCallbackHandler)."""

    def __init__(self, options: Mapping[str, str]) -> None:
        """Read the JAAS options. Raises `ValueError` if a numeric option is not a number."""
        own = _with_prefix(options, "unsecuredValidator")
        self._name_claim = own.get("PrincipalClaimName", "").strip() or "sub"
        self._scope_claim = own.get("ScopeClaimName", "").strip() or "scope"
        self._required_scope = own.get("RequiredScope", "").split()
        self._skew_ms = int(own.get("AllowableClockSkewMs", "").strip() or 0)

    def __call__(self, token: str, wall_ms: int) -> Authenticated:
        """Check the claims of an unsigned token, and return the token's principal. Raises
        `InvalidToken` if the token is rejected.
        """
        header, claims, signature = read_token(token)
        require_no_critical_extension(header)
        if header.get("alg") != "none" or signature:
            raise InvalidToken(
                "the token is signed, but this listener has no validator for signed tokens"
            )
        found = authenticate_claims(claims, self._name_claim, wall_ms, self._skew_ms)
        if (time_claim_ms(claims, "iat") or 0) > wall_ms + self._skew_ms:
            raise InvalidToken("the token was issued in the future")
        claimed = claims.get(self._scope_claim)
        scope = claimed if isinstance(claimed, list) else [claimed]
        if any(required not in scope for required in self._required_scope):
            raise InvalidToken(
                "the token lacks a required scope", f"[{', '.join(self._required_scope)}]"
            )
        return found


class UnsecuredLogin:
    """Creates unsigned tokens (Kafka's OAuthBearerUnsecuredLoginCallbackHandler)."""

    def __init__(self, options: Mapping[str, str]) -> None:
        """Read the JAAS options. Raises `ValueError` if a numeric option is not a number."""
        own = _with_prefix(options, "unsecuredLogin")
        numbers, lists = _with_prefix(own, "NumberClaim_"), _with_prefix(own, "ListClaim_")
        self._lifetime_s = int(own.get("LifetimeSeconds", 3600))
        self._claims: dict[str, Any] = {
            **_with_prefix(own, "StringClaim_"),
            **{name: float(text) for name, text in numbers.items()},
            # The first character of a list is its delimiter.
            **{name: text[1:].split(text[0]) if text[1:] else [] for name, text in lists.items()},
        }

    def token(self, wall_ms: int) -> str:
        times = {"iat": wall_ms // 1000, "exp": wall_ms / 1000 + self._lifetime_s}
        parts = (json.dumps(part).encode() for part in ({"alg": "none"}, self._claims | times))
        return "".join(urlsafe_b64encode(part, padded=False).decode() + "." for part in parts)


def read_token(token: str) -> tuple[dict[str, Any], dict[str, Any], str]:
    """Return a JWT's header, claims and signature without verifying them.

    Raises `InvalidToken` if the token is malformed.
    """
    try:
        *encoded, signature = token.split(".", 3)
        header, claims = (
            json.loads(decode_base64url(part), object_pairs_hook=_unique_members)
            for part in encoded
        )
    except ValueError, RecursionError:
        raise InvalidToken("the token is not a JWT") from None
    if not (isinstance(header, dict) and isinstance(claims, dict)):
        raise InvalidToken("the token is not a JWT")
    return header, claims, signature


def _unique_members(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
    """Refuse a repeated name, because the provider may have checked only one of its values."""
    members = dict(pairs)
    if len(members) < len(pairs):
        raise InvalidToken("the token repeats a claim or a header parameter")
    return members


def require_no_critical_extension(header: Mapping[str, Any]) -> None:
    """Raise `InvalidToken` if a token requires its recipient to understand a header extension.

    minikafka implements no such extension (RFC 7515, section 4.1.11).
    """
    if "crit" in header:
        raise InvalidToken("the token's header names a critical extension (crit)")


def _with_prefix(options: Mapping[str, str], prefix: str) -> dict[str, str]:
    return {k.removeprefix(prefix): value for k, value in options.items() if k.startswith(prefix)}
