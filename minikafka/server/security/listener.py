"""Describes the authentication and encryption that a listener requires from its clients."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from minikafka.server.security.sasl.listener import SaslListener
    from minikafka.server.security.tls.factory import SslFactory


@dataclass(slots=True)
class AuthenticationCounts:
    """How often clients have authenticated on a listener, and how often they have failed to."""

    successful: int = 0
    failed: int = 0


@dataclass(frozen=True, slots=True)
class ListenerSecurity:
    """The security configuration of one listener. `protocol` is a Kafka security protocol name."""

    protocol: str
    sasl: SaslListener | None = None
    tls: SslFactory | None = None
    authentications: AuthenticationCounts = field(
        default_factory=AuthenticationCounts, compare=False
    )

    @property
    def is_anonymous(self) -> bool:
        """Whether clients can connect without SASL authentication and without a certificate."""
        needs_certificate = (
            self.tls is not None and self.tls.contexts.config.client_auth == "required"
        )
        return self.sasl is None and not needs_certificate


PLAINTEXT: Final = ListenerSecurity("PLAINTEXT")
