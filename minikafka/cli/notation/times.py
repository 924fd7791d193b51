"""Parses the times and durations that the commands accept, and formats timestamps."""

import math
import re
from contextlib import suppress
from datetime import UTC, datetime, timedelta
from typing import Final

from minikafka.cli.exits import UsageError
from minikafka.runtime.clock import WallClock
from minikafka.text.durations import seconds

_YEAR_10000_MS: Final = 253_402_300_800_000
_YEAR_1980_MS: Final = 315_532_800_000
_FOURTEEN_DIGITS: Final = 10**13
_TIMESTAMP: Final = re.compile(r"([0-9]{9,})(?:\.([0-9]+))?")
_DATE_WITH_OFFSET: Final = re.compile(r"[0-9]{4}-?[0-9]{2}-?[0-9]{2}[+-]")
_EPOCH: Final = datetime(1970, 1, 1, tzinfo=UTC)
_NAIVE_EPOCH: Final = datetime(1970, 1, 1)
_MILLISECOND: Final = timedelta(milliseconds=1)


def time_ms(text: str, option: str) -> int:
    """Parse a timestamp, a date or a relative time into milliseconds since the epoch.

    A number with up to seven digits is taken as milliseconds, so `0` selects the oldest record. All
    other text is parsed by `date_ms`. Raises UsageError for invalid text.
    """
    return int(text) if re.fullmatch(r"[0-9]{1,7}", text) else date_ms(text, option)


def duration_s(text: str, option: str) -> float:
    """Parse a positive duration such as `90`, `1m30s` or `500ms`, or raise UsageError."""
    with suppress(ValueError):
        if length_s := seconds(text):
            return length_s
    raise UsageError(f"{option}: {text!r} is not a positive duration such as 500ms, 30s or 5m")


def time_text(timestamp_ms: int, precision: str = "milliseconds") -> str:
    """Format a timestamp as ISO 8601 in UTC, or as a number if it is negative or too large."""
    if not 0 <= timestamp_ms < _YEAR_10000_MS:
        return str(timestamp_ms)
    time = _NAIVE_EPOCH + timedelta(milliseconds=timestamp_ms)
    return f"{time.isoformat(timespec=precision)}Z"


def _timestamp_ms(whole: str, fraction: str | None, option: str) -> int:
    """Convert a Unix timestamp to milliseconds. A timestamp with up to 10 digits is in seconds, and
    one with 12 or 13 digits is in milliseconds. Raises UsageError for any other length.
    """
    if len(whole) <= 10:
        return int(whole + (fraction or "").ljust(3, "0")[:3])
    if len(whole) in (12, 13):
        return int(whole)
    raise UsageError(
        f"{option}: a timestamp has 10 digits in seconds or 13 in milliseconds, but this one has "
        f"{len(whole)}"
    )


def date_ms(text: str, option: str) -> int:
    """Parse a date, `now`, a relative time such as `-1h30m`, or a timestamp in seconds or
    milliseconds into milliseconds since the epoch.

    A date such as 2026-01-31T12:00 is in UTC unless it has a suffix such as +02:00. Raises
    UsageError for invalid text.
    """
    if timestamp := _TIMESTAMP.fullmatch(text):
        return _timestamp_ms(timestamp[1], timestamp[2], option)
    if text == "now":
        return WallClock().now_ms()
    try:
        # A relative time needs its unit, because -1 and -2 have other meanings in Kafka's tools.
        if text.startswith("-") and text[-1].isalpha():
            return max(0, WallClock().now_ms() - round(1000 * seconds(text[1:])))
        # Brokers treat negative timestamps as special. For example, -1 means the end of the log.
        return max(0, _iso_ms(text))
    except ValueError:
        forms = "a timestamp, a date such as 2026-01-31T12:00 or a relative time such as -2h"
        raise UsageError(f"{option}: {text!r} is not {forms}") from None


def record_time_ms(value: object) -> int:
    """Convert a JSON value, which is a date or milliseconds since the epoch, to a record's time.

    It is stricter than `date_ms`, because a wrong guess would be stored. The text of a ValueError
    continues the words "the time is 5, which".
    """
    if type(value) is str:
        if timestamp := _TIMESTAMP.fullmatch(value):  # Protobuf's JSON quotes 64-bit numbers.
            return record_time_ms(float(timestamp[1]))
        try:
            found = _iso_ms(value)
        except ValueError:
            raise ValueError("is not an ISO 8601 time such as 2026-01-31T12:00:00Z") from None
        if found < 0:
            raise ValueError("is before 1970, the earliest time that a record can have")
        return found
    if type(value) is not int and (type(value) is not float or not math.isfinite(value)):
        raise ValueError("is neither an ISO 8601 time nor a number of milliseconds")
    if value < _YEAR_1980_MS:
        raise ValueError("is before 1980 in milliseconds; if it is in seconds, multiply it by 1000")
    if value >= _FOURTEEN_DIGITS:
        raise ValueError("has more than 13 digits; convert it to milliseconds since 1970")
    return int(value)


def _iso_ms(text: str) -> int:
    """Parse an ISO 8601 date or time, which is in UTC unless it has an offset, or raise
    ValueError.
    """
    if _DATE_WITH_OFFSET.match(text):  # Python would take the offset for the time of day.
        raise ValueError("an offset needs a time of day")
    time = datetime.fromisoformat(text)
    return (time - (_NAIVE_EPOCH if time.tzinfo is None else _EPOCH)) // _MILLISECOND
