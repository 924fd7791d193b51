"""Looks up APIs and error codes by the names or numbers that tests pass to faults."""

from difflib import get_close_matches
from enum import IntEnum

from minikafka.protocol.apis import ADVERTISED_BROKER, ApiKey
from minikafka.protocol.errors import ErrorCode


def api_named(name: str | int) -> ApiKey:
    """Return the API for a name such as "OffsetCommit" or "OFFSET_COMMIT", or for a numeric key.

    Raises ValueError if the API is unknown or brokers do not offer it to clients.
    """
    key = _member(ApiKey, name, "API")
    if key not in ADVERTISED_BROKER:
        raise ValueError(f"clients cannot send {key.name} to a broker")
    return key


def error_named(name: str | int) -> ErrorCode:
    """Return the error for a name such as "NOT_COORDINATOR" or "NotCoordinator", or for a numeric
    code.

    Raises ValueError for an unknown error and for NONE.
    """
    code = _member(ErrorCode, name, "error code")
    if code is ErrorCode.NONE:
        raise ValueError("NONE is not an error")
    return code


def _member[Member: IntEnum](members: type[Member], name: str | int, what: str) -> Member:
    wanted = str(name).replace("_", "").upper()
    for member in members:
        if name == member or wanted == member.name.replace("_", ""):
            return member
    close = get_close_matches(str(name).upper(), members.__members__, 1)
    raise ValueError(
        f"there is no {what} {name!r}" + (f"; did you mean {close[0]}?" if close else "")
    )
