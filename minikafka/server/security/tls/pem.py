"""Reads PEM keys and certificates (RFC 7468) from a file or from a setting's value (KIP-651).

Blocks may appear in any order, with arbitrary text between them. Line breaks are optional, because
properties files join continued lines.
"""

import binascii
import re
from collections.abc import Iterator
from typing import Final

from minikafka.server.security.tls.certificate import Certificate, read_certificate
from minikafka.server.security.tls.entries import KeyEntry, StoreError

# Header lines may contain single hyphens.
_BLOCK: Final = re.compile(rb"-----BEGIN ([A-Z0-9 ]+)-----([^-]*(?:-[^-]+)*)-----END \1-----")
#: OpenSSL's traditional format marks an encrypted key with these headers (RFC 1421).
_ENCRYPTION: Final = re.compile(rb"\s*Proc-Type: 4,ENCRYPTED\s*(DEK-Info: [\w-]+,[0-9A-Fa-f]+)\s")
_LINE_BYTES: Final = 48


def is_pem(content: bytes) -> bool:
    """Return whether `content` contains the start of a PEM block."""
    return b"-----BEGIN " in content


def read_keys(content: bytes) -> list[KeyEntry]:
    """Return the single private key in `content`, with all certificates as its chain.

    Raises `StoreError` or `DerError` if the content is invalid.
    """
    keys = [
        encode(label, der, headers)
        for label, headers, der in _blocks(content)
        if label.endswith(b"PRIVATE KEY")
    ]
    if len(keys) != 1:
        raise StoreError(f"found {len(keys)} private keys, expected exactly one")
    chain = read_trusted(content)
    if not chain:
        raise StoreError("found no certificate for the private key")
    return [KeyEntry(keys[0], tuple(chain))]


def read_trusted(content: bytes) -> list[Certificate]:
    """Return all certificates in `content`. Raises `StoreError` or `DerError` if one is invalid."""
    return [read_certificate(der) for der in read_blocks(content, b"CERTIFICATE")]


def read_blocks(content: bytes, wanted: bytes) -> list[bytes]:
    """Return the DER data of the blocks with the label `wanted`. Raises `StoreError` on failure."""
    return [der for label, _, der in _blocks(content) if label == wanted]


def encode(label: bytes, der: bytes, headers: bytes = b"") -> bytes:
    starts = range(0, len(der), _LINE_BYTES)
    lines = b"".join(binascii.b2a_base64(der[start : start + _LINE_BYTES]) for start in starts)
    return b"-----BEGIN %s-----\n%s%s-----END %s-----\n" % (label, headers, lines, label)


def _blocks(content: bytes) -> Iterator[tuple[bytes, bytes, bytes]]:
    """Yield the label, header lines and DER data of each PEM block."""
    for label, body in _BLOCK.findall(content):
        headers = b""
        if encryption := _ENCRYPTION.match(body):
            headers = b"Proc-Type: 4,ENCRYPTED\n%s\n\n" % encryption[1]
            body = body[encryption.end() :]
        try:
            yield label, headers, binascii.a2b_base64(b"".join(body.split()), strict_mode=True)
        except binascii.Error:
            raise StoreError(f"the {label.decode()} block is not valid base64") from None
