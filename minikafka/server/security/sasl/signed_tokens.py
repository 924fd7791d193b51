"""Checks JWTs against the public keys of their provider (KIP-768). Needs the extra `security`.

PyJWT verifies signature, audience and issuer. Times are judged here, by the node's wall clock.
"""

from __future__ import annotations

import json
from contextlib import suppress
from typing import TYPE_CHECKING, Any, Final, NamedTuple, Protocol

import jwt
from cryptography.hazmat.primitives.asymmetric.rsa import RSAPublicKey

from minikafka.server.security.sasl.oauthbearer import InvalidToken, bearer_of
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
"""By type and curve of a key. Shared secrets are absent: what a provider publishes is none."""
_PUBLIC_FIELDS: Final = ("kty", "crv", "n", "e", "x", "y")
_RSA_MIN_BITS: Final = 2048


class VerificationKey(NamedTuple):
    """A public key, and the algorithms that may be used with it."""

    key_id: str | None
    algorithms: tuple[str, ...]
    key: Any


class KeySource(Protocol):
    """The keys of a provider, as far as they are known now."""

    def current(self) -> Sequence[VerificationKey]:
        """Never waits."""
        ...

    def key_is_missing(self) -> None:
        """A token has named a key that is not among them; the provider may have a new one."""
        ...


class JwtValidator(NamedTuple):
    """Kafka's OAuthBearerValidatorCallbackHandler. Without `audiences`, a token must name none."""

    source: KeySource
    audiences: tuple[str, ...]
    issuer: str | None
    name_claim: str
    skew_ms: int

    def validate(self, token: str, wall_ms: int) -> Authenticated:
        """As `Validator`."""
        header = read_token(token)[0]
        named = [key for key in self.source.current() if header.get("kid") in (None, key.key_id)]
        if not named:
            self.source.key_is_missing()
            raise InvalidToken("its key is not among those that the provider signs with")
        for key in named:
            if header.get("alg") in key.algorithms:
                with suppress(jwt.InvalidSignatureError):  # without an id it may be another key
                    claims = self._verified_claims(token, key)
                    return bearer_of(claims, self.name_claim, wall_ms, self.skew_ms)
        raise InvalidToken("the provider has not signed it")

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
            raise InvalidToken(f"{str(error)[:100]!r}") from None  # it may quote the header


def read_key_set(document: bytes) -> list[VerificationKey]:
    """The keys for signatures in a JWKS (RFC 7517), without those that are weak, damaged or of
    unknown kinds. ValueError: it is none.
    """
    try:
        keys = json.loads(document)["keys"]
        return [key for jwk in keys for key in _usable(jwk)]
    except (ValueError, LookupError, TypeError, AttributeError, RecursionError):
        raise ValueError("it is no JSON Web Key Set") from None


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
