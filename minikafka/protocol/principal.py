"""Who a request comes from (Kafka: KafkaPrincipal)."""

from typing import Final, NamedTuple


class KafkaPrincipal(NamedTuple):
    """`token_authenticated` says that a delegation token has logged in for its owner (KIP-48)."""

    type: str
    name: str
    token_authenticated: bool = False

    def __str__(self) -> str:
        """As ACLs and `super.users` spell it: `User:alice`."""
        return f"{self.type}:{self.name}"


ANONYMOUS: Final = KafkaPrincipal("User", "ANONYMOUS")
