"""The client's side of PLAIN, SCRAM and OAUTHBEARER, without I/O.

An exchange is a generator: it yields each message and is sent the broker's reply. It raises
AuthenticationFailed if the broker's part is wrong.
"""

import hmac
from base64 import b64decode, b64encode
from collections.abc import Callable, Generator, Mapping
from typing import Final, TypeAlias

from minikafka.channel.errors import ChannelError
from minikafka.protocol.scram import MIN_ITERATIONS, SCRAM_BY_NAME
from minikafka.runtime.entropy import new_nonce

Exchange: TypeAlias = Generator[bytes, bytes, None]

_ITERATIONS: Final = range(MIN_ITERATIONS, 65_537)
"""Fewer would weaken the password; more would stall the event loop. Kafka allows up to 16,384."""


class AuthenticationFailed(ChannelError):
    """A login has come to its end, and one side does not believe the other."""

    retriable = False


def password_exchanges(mechanism: str, username: str, password: str) -> Callable[[], Exchange]:
    """What makes the exchange of each login of this user, by PLAIN or SCRAM."""
    if mechanism not in SCRAM_BY_NAME:
        return lambda: plain(username, password)
    scram = Scram(mechanism, username, password)
    return lambda: scram.exchange(new_nonce())


def plain(username: str, password: str) -> Exchange:
    """RFC 4616."""
    yield f"\0{username}\0{password}".encode()


def oauth_bearer(token: str, extensions: Mapping[str, str]) -> Exchange:
    """RFC 7628, with the extensions of KIP-342."""
    pairs = [("auth", f"Bearer {token}"), *extensions.items()]
    fields = "".join(f"{name}={value}\x01" for name, value in pairs)
    challenge = yield f"n,,\x01{fields}\x01".encode()
    if challenge:
        yield b"\x01"  # acknowledges the error, which the broker then reports with its code
        raise AuthenticationFailed(f"the token was rejected: {challenge.decode(errors='replace')}")


class Scram:
    """RFC 5802 without channel binding. Keeps the salted password, which is slow to derive."""

    def __init__(self, mechanism: str, username: str, password: str) -> None:
        self._mechanism = SCRAM_BY_NAME[mechanism]
        self._name = username.replace("=", "=3D").replace(",", "=2C")
        self._password = password.encode()
        self._salted: dict[tuple[bytes, int], bytes] = {}

    def exchange(self, nonce: str, *, is_token: bool = False) -> Exchange:
        """`nonce` must be unpredictable and without commas. `is_token`: of delegation (KIP-48)."""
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
    """(nonce, salt, iterations)."""
    fields = {field[:2]: field[2:] for field in message.split(b",")}
    try:
        nonce, salt, iterations = fields[b"r="], b64decode(fields[b"s="]), int(fields[b"i="])
    except (KeyError, ValueError):
        raise AuthenticationFailed("the broker's SCRAM challenge is malformed") from None
    if iterations not in _ITERATIONS:
        raise AuthenticationFailed(
            f"the broker asks for {iterations} SCRAM iterations; "
            f"{_ITERATIONS[0]} to {_ITERATIONS[-1]} are accepted"
        )
    return nonce, salt, iterations
