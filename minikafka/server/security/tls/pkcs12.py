"""Stores in the format PKCS12 (RFC 7292), which keytool writes by default since Java 9.

The standard library has none of its ciphers: `cryptography` opens them, of the extra `security`.
"""

import warnings
from typing import Final

from minikafka.extras import install_hint
from minikafka.server.security.tls.certificate import Certificate, read_certificate
from minikafka.server.security.tls.entries import KeyEntry, StoreError, chain_of

_VERSION_3: Final = b"\x02\x01\x03"


def is_pkcs12(content: bytes) -> bool:
    """Whether it begins as one: a sequence, and in it the version."""
    return content.startswith(b"\x30") and _VERSION_3 in content[2:9]


def read_keys(content: bytes, password: str | None) -> list[KeyEntry]:
    """The first key, if there is one. Raises StoreError, DerError."""
    entry, _ = _open(content, password)
    return [] if entry is None else [entry]


def read_trusted(content: bytes, password: str | None) -> list[Certificate]:
    """As with Java, the issuers of a key are not trusted for being its chain.

    Raises StoreError, DerError.
    """
    entry, others = _open(content, password)
    if entry is None:
        return others
    for issuer in entry.chain[1:]:
        others.remove(issuer)  # one that is trusted besides is there twice
    return [entry.chain[0], *others]


def _open(content: bytes, password: str | None) -> tuple[KeyEntry | None, list[Certificate]]:
    """The key, and all certificates but its own."""
    try:
        from cryptography.hazmat.primitives import serialization
        from cryptography.hazmat.primitives.serialization.pkcs12 import load_key_and_certificates
    except ImportError:
        raise StoreError(f"it is PKCS12, which needs {install_hint('security')}") from None
    secret = None if password is None else password.encode(errors="replace")
    try:
        with warnings.catch_warnings(action="ignore"):  # of BER, which BouncyCastle writes
            key, own, rest = load_key_and_certificates(content, secret)
    except ValueError:
        raise StoreError(
            "it is PKCS12, which needs its password"
            if password is None
            else "the password is wrong, its key has another, or the file is damaged"
        ) from None
    der, pem = serialization.Encoding.DER, serialization.Encoding.PEM
    others = [read_certificate(each.public_bytes(der)) for each in rest]
    if key is None or own is None:
        return None, others
    key_pem = key.private_bytes(
        pem, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
    )
    return KeyEntry(key_pem, chain_of(read_certificate(own.public_bytes(der)), others)), others
