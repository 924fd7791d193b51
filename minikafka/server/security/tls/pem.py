"""Keys and certificates as PEM (RFC 7468), from a file or from the value of a setting (KIP-651).

Blocks stand in any order, with any text between them. Their line breaks may be lost: a properties
file joins continued lines.
"""

import binascii
import re
from collections.abc import Iterator
from typing import Final

from minikafka.server.security.tls.certificate import Certificate, read_certificate
from minikafka.server.security.tls.entries import KeyEntry, StoreError

# Single hyphens are in header lines. No possessive quantifier: before Python 3.11.5 they miss.
_BLOCK: Final = re.compile(rb"-----BEGIN ([A-Z0-9 ]+)-----([^-]*(?:-[^-]+)*)-----END \1-----")
#: how OpenSSL's traditional format says that a key is encrypted (RFC 1421)
_ENCRYPTION: Final = re.compile(rb"\s*Proc-Type: 4,ENCRYPTED\s*(DEK-Info: [\w-]+,[0-9A-Fa-f]+)\s")
_LINE_BYTES: Final = 48


def is_pem(content: bytes) -> bool:
    """Whether a block begins somewhere."""
    return b"-----BEGIN " in content


def read_keys(content: bytes) -> list[KeyEntry]:
    """The one key, with all certificates as its chain. Raises StoreError, DerError."""
    keys = [
        encode(label, der, headers)
        for label, headers, der in _blocks(content)
        if label.endswith(b"PRIVATE KEY")
    ]
    if len(keys) != 1:
        raise StoreError(f"it has {len(keys)} private keys, and needs one")
    chain = read_trusted(content)
    if not chain:
        raise StoreError("it has no certificate for its key")
    return [KeyEntry(keys[0], tuple(chain))]


def read_trusted(content: bytes) -> list[Certificate]:
    """All certificates. Raises StoreError, DerError."""
    return [read_certificate(der) for label, _, der in _blocks(content) if label == b"CERTIFICATE"]


def encode(label: bytes, der: bytes, headers: bytes = b"") -> bytes:
    """One block, as OpenSSL reads it."""
    starts = range(0, len(der), _LINE_BYTES)
    lines = b"".join(binascii.b2a_base64(der[start : start + _LINE_BYTES]) for start in starts)
    return b"-----BEGIN %s-----\n%s%s-----END %s-----\n" % (label, headers, lines, label)


def _blocks(content: bytes) -> Iterator[tuple[bytes, bytes, bytes]]:
    """(label, header lines, DER) of each block."""
    for label, body in _BLOCK.findall(content):
        headers = b""
        if encryption := _ENCRYPTION.match(body):
            headers = b"Proc-Type: 4,ENCRYPTED\n%s\n\n" % encryption[1]
            body = body[encryption.end() :]
        try:
            yield label, headers, binascii.a2b_base64(b"".join(body.split()), strict_mode=True)
        except binascii.Error:
            raise StoreError(f"its {label.decode()} is not base64") from None
