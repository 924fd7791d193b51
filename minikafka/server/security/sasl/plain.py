"""The server side of SASL/PLAIN (RFC 4616), in which the client sends a name and a password."""

import hashlib
import hmac
from collections.abc import Mapping
from typing import Final

from minikafka.protocol.principal import KafkaPrincipal
from minikafka.server.security.sasl.mechanism import (
    Authenticated,
    SaslAuthenticationError,
    require_matching_authorization_id,
)

_INVALID: Final = "Authentication failed: Invalid username or password"
_UNKNOWN_USER_DIGEST: Final = bytes(hashlib.sha256().digest_size)


class PlainServer:
    """Verifies PLAIN passwords. It is stateless, so all connections of a listener share it.

    The server compares digests, even for unknown users, so that timing reveals neither password
    lengths nor which users exist.
    """

    def __init__(self, passwords: Mapping[str, str]) -> None:
        self._digests = {user: _digest(password.encode()) for user, password in passwords.items()}

    def evaluate(self, message: bytes, wall_ms: int) -> Authenticated:
        """Verify the user name and password, and return the authenticated principal."""
        parts = message.split(b"\0", 3)
        if len(parts) != 3:
            text = f"Invalid SASL/PLAIN response: expected 3 tokens, got {len(parts)}"
            raise SaslAuthenticationError("a malformed message", text)
        authorization_id, user = (part.decode(errors="replace") for part in parts[:2])
        for what, given in (("username", user), ("password", parts[2])):
            if not given:
                raise SaslAuthenticationError(
                    f"no {what}", f"Authentication failed: {what} not specified"
                )
        if not hmac.compare_digest(
            _digest(parts[2]), self._digests.get(user, _UNKNOWN_USER_DIGEST)
        ):
            is_known = user in self._digests
            reason = f"a wrong password for {user!r}" if is_known else "an unknown user"
            raise SaslAuthenticationError(reason, _INVALID)
        require_matching_authorization_id(authorization_id, user)
        return Authenticated(KafkaPrincipal("User", user))


def _digest(password: bytes) -> bytes:
    return hashlib.sha256(password).digest()
