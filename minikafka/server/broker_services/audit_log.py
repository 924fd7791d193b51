"""Logs authorization failures, like Kafka's `kafka.authorizer.logger`."""

from __future__ import annotations

import logging
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from collections.abc import Callable

    from minikafka.server.security.authorizer.permissions import Permission

logger = logging.getLogger("minikafka.authorizer")

WINDOW_S: Final = 10.0
MAX_LINES_PER_WINDOW: Final = 1000
_MAX_NAME: Final = 255


class AuditLog:
    """Logs authorization failures.

    Clients retry rapidly after such a failure, so each distinct failure is logged at most once in
    `WINDOW_S` seconds.
    """

    __slots__ = ("_clock", "_logged", "_window_end")

    def __init__(self, clock: Callable[[], float]) -> None:
        self._clock = clock
        self._logged: set[str] = set()
        self._window_end = clock() + WINDOW_S

    def denied(self, principal: str, host: str, right: Permission, name: str) -> None:
        """Log that a principal was denied a permission on the resource `name`."""
        if len(self._logged) == MAX_LINES_PER_WINDOW and self._clock() < self._window_end:
            return  # One request can be denied for many thousands of names.
        self._log_once(
            f"{principal!r} from {host} is denied {right.operation.name} on "
            f"{right.resource_type.name} {name[:_MAX_NAME]!r}"
        )

    def denied_before_acls_loaded(self, principal: str) -> None:
        """Log that a principal was denied access because the controller has not loaded the ACLs
        yet.

        Controllers that deny each other's requests for this reason can never elect a leader, so the
        message tells the operator how to fix the configuration.
        """
        self._log_once(
            f"{principal!r} is denied because this controller has not loaded the ACLs yet; add the "
            "principals of all controllers to super.users",
            logging.WARNING,
        )

    def _log_once(self, line: str, level: int = logging.INFO) -> None:
        now = self._clock()
        if now >= self._window_end:
            self._logged, self._window_end = set(), now + WINDOW_S
        if line in self._logged or len(self._logged) == MAX_LINES_PER_WINDOW:
            return
        self._logged.add(line)
        logger.log(level, "%s", line)
        if len(self._logged) == MAX_LINES_PER_WINDOW:
            logger.warning(
                "there are too many authorization failures; further failures will not be logged "
                "for %.0f s",
                self._window_end - now,
            )
