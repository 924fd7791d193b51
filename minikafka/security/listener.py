"""What a listener asks of those who connect to it."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final, NamedTuple

if TYPE_CHECKING:
    from minikafka.security.sasl.listener import SaslListener


class ListenerSecurity(NamedTuple):
    """The security of one listener; `protocol` is one of Kafka's four security protocols."""

    protocol: str
    sasl: SaslListener | None = None


PLAINTEXT: Final = ListenerSecurity("PLAINTEXT")
