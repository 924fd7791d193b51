"""What a listener asks of those who connect to it."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final, NamedTuple

if TYPE_CHECKING:
    from minikafka.server.security.sasl.listener import SaslListener
    from minikafka.server.security.tls.factory import SslFactory


class ListenerSecurity(NamedTuple):
    """The security of one listener; `protocol` is one of Kafka's four security protocols."""

    protocol: str
    sasl: SaslListener | None = None
    tls: SslFactory | None = None

    @property
    def is_anonymous(self) -> bool:
        """Whether a client gets in without a login and without a certificate."""
        needs_certificate = (
            self.tls is not None and self.tls.contexts.config.client_auth == "required"
        )
        return self.sasl is None and not needs_certificate


PLAINTEXT: Final = ListenerSecurity("PLAINTEXT")
