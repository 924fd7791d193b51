"""The one grammar of durations, for the commands and the test kit."""

import math
import re
from datetime import timedelta
from typing import Final

Duration = str | float | timedelta
"""A string such as "250ms", "1h30m" or "7d", a number of seconds, or a timedelta."""

_UNITS_S: Final = {"ms": 0.001, "s": 1, "m": 60, "h": 3600, "d": 86_400, "w": 604_800}
_NUMBER: Final = r"[0-9]+(?:\.[0-9]+)?"
_PART: Final = rf"({_NUMBER}) ?(ms|[smhdw]) ?"
_LONGEST_S: Final = 1000 * 365 * 86_400


def seconds(duration: Duration) -> float:
    """Convert a duration to seconds. A number without a unit is in seconds, even in a string.

    Raises ValueError unless the duration is between 0 and 1,000 years.
    """
    value = math.nan
    if isinstance(duration, timedelta):
        value = duration.total_seconds()
    elif isinstance(duration, int | float):
        value = duration
    elif re.fullmatch(_NUMBER, str(duration)):
        value = float(duration)
    elif re.fullmatch(f"(?:{_PART})+", str(duration)):
        value = sum(float(count) * _UNITS_S[unit] for count, unit in re.findall(_PART, duration))
    if not 0 <= value <= _LONGEST_S:
        raise ValueError(f'{duration!r} is not a duration: use seconds, "250ms", "1h30m" or "7d"')
    return value
