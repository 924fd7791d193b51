"""The SCRAM mechanisms, and the keys that follow from a password (RFC 5802; Kafka: ScramFormatter).

Clients, the brokers that check their logins and the controller that stores credentials all compute
the same. Like Kafka, nobody applies SASLprep: a password is its UTF-8.
"""

import hashlib
import hmac
from typing import Final, NamedTuple

MIN_ITERATIONS: Final = 4096
MAX_ITERATIONS: Final = 16384


class ScramMechanism(NamedTuple):
    """`name` is as in SaslHandshake, `number` as in requests and records about credentials."""

    name: str
    number: int
    hash_name: str

    def salted_password(self, password: bytes, salt: bytes, iterations: int) -> bytes:
        """Slow on purpose: some milliseconds."""
        return hashlib.pbkdf2_hmac(self.hash_name, password, salt, iterations)

    def client_key(self, salted_password: bytes) -> bytes:
        """What a client proves that it has."""
        return self.signature(salted_password, b"Client Key")

    def stored_key(self, client_key: bytes) -> bytes:
        """What a server keeps to check that proof; nobody can log in with it."""
        return hashlib.new(self.hash_name, client_key).digest()

    def server_key(self, salted_password: bytes) -> bytes:
        """What a server proves that it has."""
        return self.signature(salted_password, b"Server Key")

    def signature(self, key: bytes, message: bytes) -> bytes:
        """The HMAC of `message`."""
        return hmac.digest(key, message, self.hash_name)

    def masked(self, value: bytes, stored_key: bytes, transcript: bytes) -> bytes:
        """The proof of a client key, and the client key of a proof. ValueError: another length."""
        mask = self.signature(stored_key, transcript)
        return bytes(a ^ b for a, b in zip(value, mask, strict=True))


_MECHANISMS: Final = (
    ScramMechanism("SCRAM-SHA-256", 1, "sha256"),
    ScramMechanism("SCRAM-SHA-512", 2, "sha512"),
)
SCRAM_BY_NAME: Final = {mechanism.name: mechanism for mechanism in _MECHANISMS}
SCRAM_BY_NUMBER: Final = {mechanism.number: mechanism for mechanism in _MECHANISMS}
