"""The client side of the PLAIN, SCRAM and OAUTHBEARER mechanisms, without I/O.

An exchange is a generator that yields each client message and receives the broker's reply. It
raises AuthenticationFailed if a reply is invalid.
"""

import hmac
from base64 import b64decode, b64encode
from collections.abc import Callable, Generator, Mapping
from typing import Final

from minikafka.channel.errors import ChannelError
from minikafka.protocol.scram import MIN_ITERATIONS, SCRAM_BY_NAME
from minikafka.runtime.entropy import new_nonce

type Exchange = Generator[bytes, bytes]

_ITERATIONS: Final = range(MIN_ITERATIONS, 65_537)
"""The range of SCRAM iteration counts that the client accepts from a broker. Fewer iterations would
make the password easier to guess, and more would block the event loop. Kafka allows up to 16,384.
"""


class AuthenticationFailed(ChannelError):
    """SASL authentication failed, because one side rejected the other."""

    retriable = False


def password_exchanges(mechanism: str, username: str, password: str) -> Callable[[], Exchange]:
    """Return a function that starts a SASL PLAIN or SCRAM authentication with the given
    credentials.

    Each call of that function returns a new generator of the client's SASL messages.
    """
    if mechanism not in SCRAM_BY_NAME:
        return lambda: plain(username, password)
    scram = Scram(mechanism, username, password)
    return lambda: scram.exchange(new_nonce())


def plain(username: str, password: str) -> Exchange:
    """Yield the client's only message of SASL PLAIN authentication (RFC 4616)."""
    yield f"\0{username}\0{password}".encode()


def oauth_bearer(token: str, extensions: Mapping[str, str]) -> Exchange:
    """Yield the client's messages of SASL OAUTHBEARER authentication (RFC 7628), with the
    extensions of KIP-342.

    The caller sends the broker's replies into the generator.
    """
    pairs = [("auth", f"Bearer {token}"), *extensions.items()]
    fields = "".join(f"{name}={value}\x01" for name, value in pairs)
    challenge = yield f"n,,\x01{fields}\x01".encode()
    if challenge:
        # This acknowledges the error, which the broker then reports with an error code.
        yield b"\x01"
        raise AuthenticationFailed(f"the token was rejected: {challenge.decode(errors='replace')}")


class Scram:
    """A SCRAM client (RFC 5802) without channel binding.

    It caches the salted password, which is slow to derive.
    """

    def __init__(self, mechanism: str, username: str, password: str) -> None:
        self._mechanism = SCRAM_BY_NAME[mechanism]
        self._name = username.replace("=", "=3D").replace(",", "=2C")
        self._password = password.encode()
        self._salted: dict[tuple[bytes, int], bytes] = {}

    def exchange(self, nonce: str, *, is_token: bool = False) -> Exchange:
        """Yield the client's messages of one SCRAM authentication. The caller sends the broker's
        replies into the generator.

        `nonce` must be unpredictable and must not contain commas. Set `is_token` to authenticate
        with a delegation token (KIP-48).
        """
        mechanism = self._mechanism
        client_first = f"n={self._name},r={nonce}{',tokenauth=true' * is_token}".encode()
        server_first = yield b"n,," + client_first
        server_nonce, salt, iterations = _parse_challenge(server_first)
        if not server_nonce.startswith(nonce.encode()):
            raise AuthenticationFailed("the broker's SCRAM nonce does not extend the client's")
        salted = self._salted.get((salt, iterations))
        if salted is None:
            salted = mechanism.salted_password(self._password, salt, iterations)
            self._salted = {(salt, iterations): salted}

        client_final = b"c=biws,r=" + server_nonce
        transcript = b",".join((client_first, server_first, client_final))
        client_key = mechanism.client_key(salted)
        proof = mechanism.masked(client_key, mechanism.stored_key(client_key), transcript)
        server_final = yield client_final + b",p=" + b64encode(proof)

        expected = b"v=" + b64encode(mechanism.signature(mechanism.server_key(salted), transcript))
        if not hmac.compare_digest(server_final.partition(b",")[0], expected):
            raise AuthenticationFailed("the broker did not prove that it knows the password")


def _parse_challenge(message: bytes) -> tuple[bytes, bytes, int]:
    """Return the nonce, the salt and the iteration count from the broker's first SCRAM message.

    Raise AuthenticationFailed if the message is malformed or the iteration count is out of range.
    """
    fields = {field[:2]: field[2:] for field in message.split(b",")}
    try:
        nonce, salt, iterations = fields[b"r="], b64decode(fields[b"s="]), int(fields[b"i="])
    except KeyError, ValueError:
        raise AuthenticationFailed("the broker's SCRAM challenge is malformed") from None
    if iterations not in _ITERATIONS:
        raise AuthenticationFailed(
            f"the broker asks for {iterations} SCRAM iterations; "
            f"{_ITERATIONS[0]} to {_ITERATIONS[-1]} are accepted"
        )
    return nonce, salt, iterations
