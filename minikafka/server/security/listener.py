"""Describes the authentication and encryption that a listener requires from its clients."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final, NamedTuple

if TYPE_CHECKING:
    from minikafka.server.security.sasl.listener import SaslListener
    from minikafka.server.security.tls.factory import SslFactory


class ListenerSecurity(NamedTuple):
    """The security configuration of one listener. `protocol` is a Kafka security protocol name."""

    protocol: str
    sasl: SaslListener | None = None
    tls: SslFactory | None = None

    @property
    def is_anonymous(self) -> bool:
        """Whether clients can connect without SASL authentication and without a certificate."""
        needs_certificate = (
            self.tls is not None and self.tls.contexts.config.client_auth == "required"
        )
        return self.sasl is None and not needs_certificate


PLAINTEXT: Final = ListenerSecurity("PLAINTEXT")
