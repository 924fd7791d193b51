"""Validates JWTs against their provider's public keys (KIP-768). Requires the `security` extra.

PyJWT verifies the signature, audience and issuer. This module checks the time claims against the
node's wall clock.
"""

from __future__ import annotations

import json
from contextlib import suppress
from typing import TYPE_CHECKING, Any, Final, NamedTuple, Protocol

import jwt
from cryptography.hazmat.primitives.asymmetric.rsa import RSAPublicKey

from minikafka.server.security.sasl.oauthbearer import InvalidToken, authenticate_claims
from minikafka.server.security.sasl.unsecured_tokens import read_token

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from minikafka.server.security.sasl.mechanism import Authenticated

_ALGORITHMS: Final = {
    ("RSA", None): ("RS256", "RS384", "RS512", "PS256", "PS384", "PS512"),
    ("EC", "P-256"): ("ES256",),
    ("EC", "P-384"): ("ES384",),
    ("EC", "P-521"): ("ES512",),
    ("OKP", "Ed25519"): ("EdDSA",),
}
"""The allowed signature algorithms for each key type and elliptic curve. HMAC algorithms are
excluded, because anyone could sign a token with an HMAC key that a provider publishes.
"""
_PUBLIC_FIELDS: Final = ("kty", "crv", "n", "e", "x", "y")
_RSA_MIN_BITS: Final = 2048


class VerificationKey(NamedTuple):
    """A public key, and the algorithms that may be used with it."""

    key_id: str | None
    algorithms: tuple[str, ...]
    key: Any


class KeySource(Protocol):
    """A source of an OAuth provider's public keys."""

    def current(self) -> Sequence[VerificationKey]:
        """Return the OAuth provider's public keys that are currently known, without contacting the
        provider.
        """
        ...

    def key_is_missing(self) -> None:
        """Report that a token named an unknown key, which the provider may have added recently."""
        ...


class JwtValidator(NamedTuple):
    """Validates signed JWTs, like Kafka's OAuthBearerValidatorCallbackHandler.

    If `audiences` is empty, a token must not name an audience.
    """

    source: KeySource
    audiences: tuple[str, ...]
    issuer: str | None
    name_claim: str
    skew_ms: int

    def validate(self, token: str, wall_ms: int) -> Authenticated:
        """Verify a token and return its principal. Raises `InvalidToken` if it is rejected."""
        header = read_token(token)[0]
        named = [key for key in self.source.current() if header.get("kid") in (None, key.key_id)]
        if not named:
            self.source.key_is_missing()
            raise InvalidToken("the token's key id is not in the provider's JWKS")
        for key in named:
            if header.get("alg") in key.algorithms:
                # A token without a key id may match another key.
                with suppress(jwt.InvalidSignatureError):
                    claims = self._verified_claims(token, key)
                    return authenticate_claims(claims, self.name_claim, wall_ms, self.skew_ms)
        raise InvalidToken("the token's signature does not match the provider's keys")

    def _verified_claims(self, token: str, key: VerificationKey) -> dict[str, Any]:
        try:
            return jwt.decode(
                token,
                key.key,
                algorithms=key.algorithms,
                audience=self.audiences or None,
                issuer=[self.issuer] if self.issuer else None,
                options={
                    "require": ["exp", "iat"],
                    "verify_exp": False,
                    "verify_iat": False,
                    "verify_nbf": False,
                    "verify_sub": False,
                },
            )
        except jwt.InvalidSignatureError:
            raise
        except jwt.PyJWTError as error:
            # The error may quote the token's header.
            raise InvalidToken(f"{str(error)[:100]!r}") from None


def read_key_set(document: bytes) -> list[VerificationKey]:
    """Return the signing keys in a JWKS document (RFC 7517).

    Weak, malformed and unsupported keys are skipped. Raises `ValueError` if the document is not a
    key set.
    """
    try:
        keys = json.loads(document)["keys"]
        return [key for jwk in keys for key in _usable(jwk)]
    except (ValueError, LookupError, TypeError, AttributeError, RecursionError):
        raise ValueError("the document is not a JSON Web Key Set") from None


def _usable(jwk: dict[str, Any]) -> Iterator[VerificationKey]:
    possible = _ALGORITHMS.get((jwk.get("kty", ""), jwk.get("crv")), ())
    algorithms = tuple(name for name in possible if jwk.get("alg", name) == name)
    if not algorithms or jwk.get("use", "sig") != "sig":
        return
    try:
        key = jwt.PyJWK({k: jwk[k] for k in _PUBLIC_FIELDS if k in jwk}, algorithms[0]).key
    except (jwt.PyJWTError, ValueError, TypeError):
        return
    if not isinstance(key, RSAPublicKey) or key.key_size >= _RSA_MIN_BITS:
        yield VerificationKey(jwk.get("kid"), algorithms, key)
