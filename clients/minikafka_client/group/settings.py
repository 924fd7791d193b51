"""Validates the options of a group member against its group protocol."""

import logging
from collections.abc import Sequence
from typing import Final, Literal, NamedTuple

from minikafka_client.assignors import ASSIGNORS, Assignor
from minikafka_client.config import at_least
from minikafka_client.errors import ConfigError

logger = logging.getLogger(__name__)

GroupProtocol = Literal["classic", "consumer"]

_SESSION_TIMEOUT_MS: Final = 45_000
_HEARTBEAT_INTERVAL_MS: Final = 3_000
_JOIN_SLACK_S: Final = 5.0


class GroupSettings(NamedTuple):
    """The validated group options of a consumer.

    With the KIP-848 protocol, the options of the classic protocol have their default values. They
    are used if the consumer falls back to the classic protocol.
    """

    protocol: GroupProtocol
    instance_id: str | None
    rack: str | None
    rebalance_timeout_ms: int
    session_timeout_ms: int
    heartbeat_interval_ms: int
    assignors: tuple[Assignor, ...]
    server_assignor: str | None

    @property
    def join_timeout_s(self) -> float:
        """How long the member waits for the response to one JoinGroup or SyncGroup request."""
        return self.rebalance_timeout_ms / 1000 + _JOIN_SLACK_S


def group_settings(
    protocol: GroupProtocol,
    *,
    instance_id: str | None,
    rack: str | None,
    rebalance_timeout_ms: int,
    session_timeout_ms: int | None,
    heartbeat_interval_ms: int | None,
    assignors: Sequence[str | Assignor] | None,
    server_assignor: str | None,
) -> GroupSettings:
    """Validate a consumer's group options and fill in their defaults.

    Raise ConfigError for an option that the chosen group protocol does not support.
    """
    foreign: dict[str, tuple[object, str]]
    if protocol == "classic":
        foreign = {"server_assignor": (server_assignor, "use assignors")}
    elif protocol == "consumer":
        config = "set the group's config"
        foreign = {
            "assignors": (assignors, "use server_assignor"),
            "session_timeout_ms": (session_timeout_ms, f"{config} consumer.session.timeout.ms"),
            "heartbeat_interval_ms": (
                heartbeat_interval_ms,
                f"{config} consumer.heartbeat.interval.ms",
            ),
        }
    else:
        raise ConfigError(f"group_protocol is {protocol!r}, but must be 'classic' or 'consumer'")
    for name, (value, advice) in foreign.items():
        if value is not None:
            raise ConfigError(f"{name} is not an option of group_protocol={protocol!r}: {advice}")
    at_least("rebalance_timeout_ms", rebalance_timeout_ms, 1)
    if session_timeout_ms is None:
        session_timeout_ms = _SESSION_TIMEOUT_MS
    if heartbeat_interval_ms is None:
        heartbeat_interval_ms = min(_HEARTBEAT_INTERVAL_MS, session_timeout_ms // 3)
    elif heartbeat_interval_ms >= session_timeout_ms:
        logger.warning(
            "the group will remove this member repeatedly: set heartbeat_interval_ms (%d) "
            "to at most a third of session_timeout_ms (%d)",
            heartbeat_interval_ms,
            session_timeout_ms,
        )
    return GroupSettings(
        protocol,
        instance_id,
        rack,
        rebalance_timeout_ms,
        session_timeout_ms,
        heartbeat_interval_ms,
        _assignors(("cooperative-sticky",) if assignors is None else assignors),
        server_assignor,
    )


def _assignors(given: Sequence[str | Assignor]) -> tuple[Assignor, ...]:
    if not given or not all(isinstance(each, Assignor) or each in ASSIGNORS for each in given):
        raise ConfigError(
            f"assignors are {given!r}: pass a list of Assignor objects or of the names "
            f"{', '.join(ASSIGNORS)}"
        )
    return tuple(
        each
        if isinstance(each, Assignor)
        else Assignor(each, ASSIGNORS[each], cooperative=each == "cooperative-sticky")
        for each in given
    )
