"""Reading and changing log levels at run time, as BROKER_LOGGER config resources (KIP-412).

Log levels belong to one process. A change takes effect immediately, is not stored and is lost on
restart. A logger without an explicit level inherits the level of the `root` logger.
"""

import logging
from collections.abc import Iterable
from typing import Final

from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.server.settings.alter import Alteration, Operation

_CHANGES: Final = logging.getLogger("minikafka.changes")

ROOT: Final = "root"
_TRACE: Final = 5
_LEVELS: Final = {
    "TRACE": _TRACE,
    "DEBUG": logging.DEBUG,
    "INFO": logging.INFO,
    "WARN": logging.WARNING,
    "ERROR": logging.ERROR,
    "FATAL": logging.CRITICAL,
}


def logger_levels() -> dict[str, str]:
    """Return the effective level of every logger, including the root logger, by name."""
    names = [
        name
        for name, logger in logging.root.manager.loggerDict.items()
        if isinstance(logger, logging.Logger)
    ]
    return {name: _level_name(_logger(name)) for name in [ROOT, *sorted(names)]}


def check_changes(changes: Iterable[Alteration]) -> None:
    """Validate log level changes without applying them.

    Raises INVALID_REQUEST for an operation that log levels do not support, INVALID_CONFIG for an
    unknown logger or level, and UNKNOWN_SERVER_ERROR for an unknown operation.
    """
    known = logger_levels()
    for name, operation, level in changes:
        _check(name, operation, level, known)


def apply_changes(changes: Iterable[Alteration], client_description: str) -> None:
    """Apply log level changes that `check_changes` has accepted."""
    for name, operation, level in changes:
        new_level = level if operation == Operation.SET else "the level of the root logger"
        _CHANGES.info(
            "the level of logger %s was set to %s by %s", name, new_level, client_description
        )
        _logger(name).setLevel(
            _LEVELS[level or ""] if operation == Operation.SET else logging.NOTSET
        )


def _check(name: str, operation: int, level: str | None, known: dict[str, str]) -> None:
    if operation in (Operation.APPEND, Operation.SUBTRACT):
        raise KafkaError(
            ErrorCode.INVALID_REQUEST,
            f"{Operation(operation).name} operation is not allowed for the BROKER_LOGGER resource",
        )
    if operation not in (Operation.SET, Operation.DELETE):
        raise KafkaError(ErrorCode.UNKNOWN_SERVER_ERROR)
    if name not in known:
        raise KafkaError(ErrorCode.INVALID_CONFIG, f"Logger {name} does not exist!")
    if operation == Operation.DELETE and name == ROOT:
        raise KafkaError(
            ErrorCode.INVALID_REQUEST, "Removing the log level of the root logger is not allowed"
        )
    if operation == Operation.SET and level not in _LEVELS:
        raise KafkaError(
            ErrorCode.INVALID_CONFIG,
            f"Cannot set the log level of {name} to {level} as it is not a supported log level. "
            f"Valid log levels are {', '.join(sorted(_LEVELS))}",
        )


def _logger(name: str) -> logging.Logger:
    return logging.root if name == ROOT else logging.getLogger(name)


def _level_name(logger: logging.Logger) -> str:
    """Return Kafka's name for the logger's effective level.

    A level that lies between two of Kafka's levels gets the name of the more verbose one.
    """
    effective = logger.getEffectiveLevel()
    name = "TRACE"
    for candidate, level in _LEVELS.items():
        if level <= effective:
            name = candidate
    return name
