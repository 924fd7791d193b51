"""What a listener asks of those who connect to it."""

from __future__ import annotations

from typing import Final, NamedTuple


class ListenerSecurity(NamedTuple):
    """The security of one listener; `protocol` is one of Kafka's four security protocols."""

    protocol: str


PLAINTEXT: Final = ListenerSecurity("PLAINTEXT")
