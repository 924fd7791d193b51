"""A client's connection as others see it: its own parts, and whoever serves its requests."""

import logging
from collections.abc import Callable
from typing import Protocol

from minikafka.protocol.principal import KafkaPrincipal
from minikafka.server.network.mute_state import MUTED
from minikafka.server.security.listener import ListenerSecurity


class ClientConnection(Protocol):
    """What `Connection` offers to those that it must not import.

    `listener` is the name of the listener and `security` what that asks for, `peer` the client's
    (host, port), `principal` who its certificate or its login says that it is.
    """

    listener: str
    security: ListenerSecurity
    peer: tuple[str, int]
    principal: KafkaPrincipal

    @property
    def local(self) -> tuple[str, int]:
        """(host, port) by which the peer has reached us."""
        ...

    @property
    def closed(self) -> bool:
        """Whether the connection is closed or about to be."""
        ...

    def close(self, reason: str, level: int = logging.INFO) -> None:
        """Close, with one line in the log. Answers already given are sent, nothing else is."""
        ...

    def abort(self, reason: str, level: int = logging.INFO) -> None:
        """Close now: what the transport has not sent is lost."""
        ...

    def when_lost(self, callback: Callable[[], None]) -> None:
        """Have `callback` called when the connection is gone, whoever has closed it."""
        ...

    def mute(self, reason: int = MUTED) -> None:
        """Serve nothing until `unmute`; most reasons stop reading, too."""
        ...

    def unmute(self, reason: int = MUTED) -> None:
        """This reason is over."""
        ...

    def serve_waiting(self) -> None:
        """Something that frames may have waited for has happened."""
        ...
