"""Represents the contents of key stores and trust stores, independently of the file format."""

from collections.abc import Iterable
from typing import NamedTuple

from minikafka.server.security.tls.certificate import Certificate


class StoreError(ValueError):
    """Raised when a key store or trust store cannot be read. The message never reveals the store's
    content or password.
    """


class KeyEntry(NamedTuple):
    """A PEM private key and its certificate chain, starting with the key's own certificate.

    A key that was loaded from encrypted PEM is still encrypted.
    """

    key_pem: bytes
    chain: tuple[Certificate, ...]

    def __repr__(self) -> str:
        return f"KeyEntry({self.chain[0].subject})"


def chain_of(own: Certificate, others: Iterable[Certificate]) -> tuple[Certificate, ...]:
    """Return the certificate chain that starts with the certificate `own` and continues with its
    issuers, which are looked up in `others`.
    """
    by_subject = {each.subject: each for each in others if each != own}
    chain = [own]
    while not chain[-1].is_root and chain[-1].issuer in by_subject:
        chain.append(by_subject.pop(chain[-1].issuer))
    return tuple(chain)
