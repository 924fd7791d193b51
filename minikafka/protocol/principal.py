"""The identity of the user who sent a request, equivalent to Kafka's KafkaPrincipal."""

from string import whitespace
from typing import Final, NamedTuple


class KafkaPrincipal(NamedTuple):
    """An authenticated identity. `token_authenticated` is true if a delegation token was used
    (KIP-48), and `scram_authenticated` if the user's own SCRAM credential was.
    """

    type: str
    name: str
    token_authenticated: bool = False
    scram_authenticated: bool = False

    def __str__(self) -> str:
        """Format the principal as in ACLs and `super.users`, for example `User:alice`."""
        return f"{self.type}:{self.name}"


ANONYMOUS: Final = KafkaPrincipal("User", "ANONYMOUS")


def trimmed(name: str) -> str:
    """Remove only ASCII white space, because a Unicode space distinguishes two names."""
    return name.strip(whitespace)
