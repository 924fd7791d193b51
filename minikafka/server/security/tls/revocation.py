"""Reads certificate revocation lists (CRLs, RFC 5280) and makes OpenSSL enforce them.

As in Java, a certificate is rejected if any certificate in its chain is revoked, or if an authority
in the chain has no current list.
"""

import ssl
from collections.abc import Iterator, Sequence
from typing import Final

from minikafka.runtime.memory_files import as_path
from minikafka.server.security.tls import pem
from minikafka.server.security.tls.certificate import Certificate, distinguished_name
from minikafka.server.security.tls.der import SEQUENCE, read_element
from minikafka.server.security.tls.entries import StoreError

_LABEL: Final = b"X509 CRL"


def has_lists(content: bytes) -> bool:
    """Return whether PEM text contains the start of a revocation list."""
    return b"-----BEGIN " + _LABEL in content


def read_lists(content: bytes) -> bytes:
    """Return the revocation lists in a PEM or DER file as PEM text. Any certificates in the file
    are dropped, because OpenSSL would trust them.

    Raises `StoreError` if there is no list or if a list is invalid.
    """
    found = pem.read_blocks(content, _LABEL) if pem.is_pem(content) else [content]
    if not found or len(found) < content.count(b"-----BEGIN " + _LABEL):
        raise StoreError("a certificate revocation list is missing or incomplete")
    lists = b"".join(pem.encode(_LABEL, der) for der in found)
    try:
        load_lists(ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER), lists)
    except ssl.SSLError:
        raise StoreError("the content is not a valid certificate revocation list") from None
    return lists


def split_lists(lists: bytes) -> list[bytes]:
    """Return each list in the result of `read_lists` as DER."""
    return pem.read_blocks(lists, _LABEL)


def revoked_certificates(der: bytes) -> Iterator[tuple[str, int]]:
    """Yield the issuer and the serial number of each entry of a list. Raises `ValueError` if the
    list is malformed.
    """
    signed, _, _ = read_element(der).children()
    _, name, *entries = (each for each in signed.children() if each.tag == SEQUENCE)
    issuer = distinguished_name(name)
    for entry in entries[0].each_child() if entries else ():
        serial, *_ = entry.children()
        yield issuer, serial.integer()


def require_complete_chains(trusted: Sequence[Certificate]) -> None:
    """Raise `StoreError` if the trust store contains a certificate but not that certificate's
    issuer.

    OpenSSL checks every certificate of a chain against its issuer's revocation list, so it would
    reject all chains that end in such a certificate.
    """
    subjects = {each.subject for each in trusted}
    for each in trusted:
        if each.issuer not in subjects:
            raise StoreError(
                "when revocation lists are used, the trust store must also contain "
                f"{each.issuer}, the issuer of {each.subject}"
            )


def load_lists(context: ssl.SSLContext, lists: bytes) -> None:
    """Make an SSL context check its peers' certificate chains against the PEM text `lists`."""
    with as_path(lists) as path:
        context.load_verify_locations(cafile=path)
    context.verify_flags |= ssl.VERIFY_CRL_CHECK_CHAIN
