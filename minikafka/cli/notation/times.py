"""Points in time, as every tool takes them."""

from __future__ import annotations

import re
from datetime import UTC, datetime
from typing import Final

from minikafka.cli.exits import UsageError
from minikafka.runtime.clock import WallClock

_UNITS_MS: Final = {"w": 604_800_000, "d": 86_400_000, "h": 3_600_000, "m": 60_000, "s": 1000}
_PART: Final = r"([0-9]+)([wdhms])"


def time_ms(text: str, option: str) -> int:
    """ms since 1970, from such a number or from a date. UsageError."""
    return int(text) if text.isdecimal() else date_ms(text, option)


def date_ms(text: str, option: str) -> int:
    """ms since 1970, from 2026-01-31T12:00 (UTC, or +02:00), `now` or `-1h30m`. UsageError."""
    if text == "now" or re.fullmatch(f"-({_PART})+", text):
        ago_ms = sum(int(count) * _UNITS_MS[unit] for count, unit in re.findall(_PART, text))
        return max(0, WallClock().now_ms() - ago_ms)
    try:
        time = datetime.fromisoformat(text)
    except ValueError:
        forms = "a date such as 2026-01-31T12:00, or a time ago such as -2h"
        raise UsageError(f"{option}: {text!r} is not {forms}") from None
    if time.tzinfo is None:
        time = time.replace(tzinfo=UTC)
    # Below zero a broker would read it as one of its words: -1 is the end of the log.
    return max(0, round(time.timestamp() * 1000))
