"""Reads Java's JKS key store format (sun.security.provider.JavaKeyStore and KeyProtector).

    store:        magic, version, count, entries, SHA-1 of (password, a fixed text, prior bytes)
    entry:        tag, alias, date, then a key with its chain (tag 1) or a certificate (tag 2)
    certificate:  type (since version 2), DER
    key:          an EncryptedPrivateKeyInfo containing salt, PKCS#8 XOR a SHA-1 stream, checksum

Numbers are big-endian and passwords are UTF-16. The store password only protects the file's
integrity. Each key is encrypted with a separate password, which is usually the same.
"""

from hashlib import sha1
from hmac import compare_digest
from typing import Final

from minikafka.server.security.tls import pem
from minikafka.server.security.tls.certificate import Certificate, read_certificate
from minikafka.server.security.tls.der import read_element
from minikafka.server.security.tls.entries import KeyEntry, StoreError

MAGIC: Final = bytes.fromhex("feedfeed")

_KEY_ENTRY: Final = 1
_TRUSTED_ENTRY: Final = 2
_DATE_BYTES: Final = 8
_DIGEST_BYTES: Final = 20
_WHITENER: Final = b"Mighty Aphrodite"
_KEY_PROTECTOR: Final = "1.3.6.1.4.1.42.2.17.1.1"

_Entry = tuple[bytes | None, tuple[Certificate, ...]]
"""One entry of a JKS store, as a pair of its encrypted private key and its certificates. The key is
None if the entry is a trusted certificate.
"""


def read_keys(content: bytes, password: str | None, key_password: str) -> list[KeyEntry]:
    """Return all private keys in a JKS store that have a certificate. Raises `StoreError` or
    `DerError` if the store cannot be read.
    """
    return [
        KeyEntry(pem.encode(b"PRIVATE KEY", _recover_key(protected, key_password)), chain)
        for protected, chain in _entries(content, password)
        if protected is not None and chain
    ]


def read_trusted(content: bytes, password: str | None) -> list[Certificate]:
    """Return the certificates in a JKS store that Java would trust. These are the trusted
    certificate entries and each private key's own certificate.

    Without a `password`, the integrity check is skipped. Raises `StoreError` or `DerError` on
    failure.
    """
    return [chain[0] for _, chain in _entries(content, password) if chain]


def _entries(content: bytes, password: str | None) -> list[_Entry]:
    reader = _Reader(content)
    reader.take(len(MAGIC))
    version = reader.number(4)
    if version not in (1, 2):
        raise StoreError(f"the file has the unsupported JKS version {version}")
    entries = [reader.entry(version) for _ in range(reader.number(4))]
    checked = content[: reader.position]
    digest = reader.take(_DIGEST_BYTES)
    if password is not None and not compare_digest(digest, _digest(password, _WHITENER + checked)):
        raise StoreError("the password is wrong, or the file is corrupt")
    return entries


def _recover_key(protected: bytes, password: str) -> bytes:
    algorithm, encrypted = read_element(protected).pair()
    if [each.oid() for each in algorithm.children()[:1]] != [_KEY_PROTECTOR]:
        raise StoreError("the private key is encrypted with an unsupported algorithm")
    data = encrypted.content
    block, hidden = data[:_DIGEST_BYTES], data[_DIGEST_BYTES:-_DIGEST_BYTES]
    stream = bytearray()
    while len(stream) < len(hidden):
        block = _digest(password, block)
        stream += block
    key = bytes(a ^ b for a, b in zip(hidden, stream, strict=False))
    if not compare_digest(data[-_DIGEST_BYTES:], _digest(password, key)):
        raise StoreError("the private key's password (ssl.key.password) is wrong")
    return key


def _digest(password: str, data: bytes) -> bytes:
    return sha1(password.encode("utf-16-be", "surrogatepass") + data).digest()


class _Reader:
    """Reads the fields of a JKS file in order, and raises `StoreError` if the file is truncated."""

    def __init__(self, content: bytes) -> None:
        self._content = content
        self.position = 0

    def entry(self, version: int) -> _Entry:
        tag = self.number(4)
        self._sized(2)  # Skip the alias.
        self.take(_DATE_BYTES)
        if tag == _TRUSTED_ENTRY:
            return None, (self._certificate(version),)
        if tag != _KEY_ENTRY:
            raise StoreError(f"the file has an entry of the unknown type {tag}")
        protected = self._sized(4)
        return protected, tuple(self._certificate(version) for _ in range(self.number(4)))

    def take(self, size: int) -> bytes:
        start, self.position = self.position, self.position + size
        if self.position > len(self._content):
            raise StoreError("the file is truncated")
        return self._content[start : self.position]

    def number(self, size: int) -> int:
        return int.from_bytes(self.take(size))

    def _sized(self, prefix_bytes: int) -> bytes:
        return self.take(self.number(prefix_bytes))

    def _certificate(self, version: int) -> Certificate:
        if version == 2:
            self._sized(2)  # Skip the certificate type, "X.509".
        return read_certificate(self._sized(4))
