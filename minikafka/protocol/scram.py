"""The SCRAM mechanisms and their key derivation (RFC 5802), equivalent to Kafka's ScramFormatter.

Clients, brokers and the controller share this code. Like Kafka, it does not apply SASLprep, and
uses a password's UTF-8 bytes as they are.
"""

import hashlib
import hmac
from typing import Final, NamedTuple

MIN_ITERATIONS: Final = 4096
MAX_ITERATIONS: Final = 16384


class ScramMechanism(NamedTuple):
    """A SCRAM mechanism.

    SaslHandshake identifies the mechanism by `name`. Requests and metadata records for credentials
    identify it by `number`.
    """

    name: str
    number: int
    hash_name: str

    def salted_password(self, password: bytes, salt: bytes, iterations: int) -> bytes:
        """Derive the salted password with PBKDF2, which deliberately takes several milliseconds."""
        return hashlib.pbkdf2_hmac(self.hash_name, password, salt, iterations)

    def client_key(self, salted_password: bytes) -> bytes:
        """Derive the SCRAM client key. During authentication, the client proves that it knows this
        key.
        """
        return self.signature(salted_password, b"Client Key")

    def stored_key(self, client_key: bytes) -> bytes:
        """Derive the stored key, which lets a server verify a client's proof but not impersonate
        the client.
        """
        return hashlib.new(self.hash_name, client_key).digest()

    def server_key(self, salted_password: bytes) -> bytes:
        """Derive the SCRAM server key. During authentication, the server proves that it knows this
        key.
        """
        return self.signature(salted_password, b"Server Key")

    def signature(self, key: bytes, message: bytes) -> bytes:
        """Return the HMAC of `message` under `key`."""
        return hmac.digest(key, message, self.hash_name)

    def masked(self, value: bytes, stored_key: bytes, transcript: bytes) -> bytes:
        """XOR `value` with the client signature.

        This operation turns a client key into a client proof, and a client proof back into the key.
        Raises ValueError if `value` does not have the length of the signature.
        """
        mask = self.signature(stored_key, transcript)
        return bytes(a ^ b for a, b in zip(value, mask, strict=True))


_MECHANISMS: Final = (
    ScramMechanism("SCRAM-SHA-256", 1, "sha256"),
    ScramMechanism("SCRAM-SHA-512", 2, "sha512"),
)
SCRAM_BY_NAME: Final = {mechanism.name: mechanism for mechanism in _MECHANISMS}
SCRAM_BY_NUMBER: Final = {mechanism.number: mechanism for mechanism in _MECHANISMS}
