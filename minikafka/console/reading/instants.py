"""Recognizes times in the fields of records, so that filters can compare them as instants."""

import re
from datetime import datetime
from decimal import Decimal
from typing import Final

TIME: Final = re.compile(
    r"(?:(?P<day>\d{4}-\d\d-\d\d)|(?=\d\d:))"
    r"(?:[Tt ]?(?P<clock>\d\d(?::\d\d){0,2})(?:[.,](?P<fraction>\d{1,18}))?"
    r"(?: ?(?P<offset>[-+]\d\d(?::?\d\d)?))?(?:[Zz]| ?UTC| ?GMT)?(?:\[[\w/+-]+\])?)?"
)
"""A date, a time of day or both, as ISO 8601, SQL databases and Java print them."""
USUAL_SECONDS: Final = (10**9, 4 * 10**9)
"""The years 2001 to 2096. Outside them, the unit that `epoch_seconds` infers is doubtful."""
_SECONDS_MAX: Final = 10**11
"""This is in the year 5138 as a number of seconds, and in 1973 as a number of milliseconds."""


def instant(text: str, *, has_day: bool) -> Decimal | None:
    """Return the seconds since 1970 of a date or a timestamp, or without `has_day` the seconds
    since midnight of a time of day. Return None for other text. The default time zone is UTC.
    """
    if not (found := TIME.fullmatch(text)) or bool(found["day"]) != has_day:
        return None
    day, clock = found["day"] or "1970-01-01", found["clock"] or "00"
    try:
        at = datetime.fromisoformat(f"{day}T{clock}{found['offset'] or 'Z'}")
    except ValueError:
        return None
    return int(at.timestamp()) + Decimal(f"0.{found['fraction'] or 0}")


def epoch_seconds(number: Decimal) -> Decimal:
    """Convert a count of seconds, milliseconds, microseconds or nanoseconds since 1970 to seconds.
    The unit is inferred from the size of the number.
    """
    for unit in (1, 10**3, 10**6, 10**9):
        if number.copy_abs() < _SECONDS_MAX * unit:
            return number / unit
    return number
