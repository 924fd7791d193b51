"""Determines when the certificates that a listener presents expire."""

import re
from collections.abc import Iterable
from contextlib import suppress
from datetime import UTC, datetime
from typing import Final, NamedTuple

from minikafka.server.security.tls.certificate import Certificate
from minikafka.server.security.tls.der import Element
from minikafka.server.security.tls.entries import KeyEntry

#: UTCTime has two digits for the year, and GeneralizedTime has four (RFC 5280, section 4.1.2.5).
_TIME: Final = re.compile(rb"(\d\d|\d{4})(\d\d)(\d\d)(\d\d)(\d\d)(\d\d)Z")


class Expiry(NamedTuple):
    """The end of a certificate's validity, in epoch milliseconds, and the certificate's subject."""

    wall_ms: int
    subject: str


def first_expiry(certificates: Iterable[Certificate]) -> Expiry | None:
    """Return the expiry of the certificate that expires first, which may be an issuer's.

    Malformed times are skipped, because OpenSSL loads such certificates.
    """
    found = []
    for each in certificates:
        with suppress(ValueError):
            found.append(Expiry(_epoch_ms(each.validity.pair()[1]), each.subject))
    return min(found, default=None)


def certificates_in_use(keys: Iterable[KeyEntry]) -> list[Certificate]:
    """Return the certificates of a key store that a listener presents. Raises `DerError` if a
    public key is malformed.

    A listener uses only the first key of each algorithm, so the other keys do not count.
    """
    used: dict[bytes, KeyEntry] = {}
    for entry in keys:
        algorithm, _ = entry.chain[0].public_key.pair()
        used.setdefault(algorithm.children()[0].encoded, entry)
    return [each for entry in used.values() for each in entry.chain]


def _epoch_ms(time: Element) -> int:
    found = _TIME.fullmatch(time.content)
    if found is None:
        raise ValueError("the time is malformed")
    year, month, day, hour, minute, second = map(int, found.groups())
    if len(found[1]) == 2:
        year += 2000 if year < 50 else 1900
    return int(datetime(year, month, day, hour, minute, second, tzinfo=UTC).timestamp()) * 1000
