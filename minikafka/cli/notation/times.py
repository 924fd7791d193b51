"""Points in time, as every tool takes them."""

from __future__ import annotations

from datetime import UTC, datetime

from minikafka.cli.exits import UsageError


def time_ms(text: str, option: str) -> int:
    """ms since 1970, from such a number or from a date. UsageError."""
    return int(text) if text.isdecimal() else date_ms(text, option)


def date_ms(text: str, option: str) -> int:
    """ms since 1970, from a date like 2026-01-31T12:00 (UTC, or +02:00). UsageError."""
    try:
        time = datetime.fromisoformat(text)
    except ValueError as error:
        raise UsageError(f"{option}: {error}") from None
    if time.tzinfo is None:
        time = time.replace(tzinfo=UTC)
    return int(time.timestamp() * 1000)
