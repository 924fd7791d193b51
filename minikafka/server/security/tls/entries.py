"""What a key store or a trust store holds, whatever its format."""

from collections.abc import Iterable
from typing import NamedTuple

from minikafka.server.security.tls.certificate import Certificate


class StoreError(ValueError):
    """A store cannot be read. The text says why, and shows nothing of it or of its password."""


class KeyEntry(NamedTuple):
    """A private key as PEM, and its certificates: its own first, then the issuer of each.

    A key that came as encrypted PEM is still encrypted.
    """

    key_pem: bytes
    chain: tuple[Certificate, ...]

    def __repr__(self) -> str:
        return f"KeyEntry({self.chain[0].subject})"


def chain_of(own: Certificate, others: Iterable[Certificate]) -> tuple[Certificate, ...]:
    """`own`, then its issuer, and so on, as far as they are among the `others`."""
    by_subject = {each.subject: each for each in others if each != own}
    chain = [own]
    while chain[-1].issuer != chain[-1].subject and chain[-1].issuer in by_subject:
        chain.append(by_subject.pop(chain[-1].issuer))
    return tuple(chain)
