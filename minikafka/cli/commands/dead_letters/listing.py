"""Prints dead letters as they are read, so that a topic of any size can be listed."""

import json
import sys
from collections.abc import AsyncIterator
from typing import Any, Final

from minikafka.cli.notation.times import time_text
from minikafka.cli.terminal.output import print_table
from minikafka.operations.dead_letters import DeadLetter, Origin
from minikafka.records.json_records import bytes_json

_TITLES: Final = ("position", "time", "origin", "group", "attempts", "key", "cause")
_ROWS_PER_TABLE: Final = 1_000
_NAME_CHARACTERS: Final = 40
_CAUSE_CHARACTERS: Final = 200


async def print_as_table(letters: AsyncIterator[DeadLetter]) -> None:
    """Print one row for each dead letter. A long list is printed as several tables."""
    rows = []
    try:
        async for letter in letters:
            rows.append(_row(letter))
            if len(rows) == _ROWS_PER_TABLE:
                full, rows = rows, []
                print_table(_TITLES, full)
    finally:
        print_table(_TITLES, rows)


async def print_as_json(letters: AsyncIterator[DeadLetter]) -> None:
    """Print a JSON list with one dead letter on each line."""
    separator = ""
    sys.stdout.write("[")
    try:
        async for letter in letters:
            sys.stdout.write(f"{separator}\n  {json.dumps(_document(letter))}")
            separator = ","
    finally:
        sys.stdout.write("\n]\n" if separator else "]\n")


def _row(letter: DeadLetter) -> tuple[object, ...]:
    key = None if letter.key is None else letter.key[:200].decode(errors="backslashreplace")
    cause = letter.cause or (None if letter.origin else "(no dead-letter headers)")
    return (
        letter.position,
        time_text(letter.record.timestamp_ms, "seconds"),
        letter.origin and _origin_text(letter.origin),
        _shortened(letter.group, _NAME_CHARACTERS),
        letter.attempts,
        _shortened(key, _NAME_CHARACTERS),
        _shortened(cause, _CAUSE_CHARACTERS),
    )


def _document(letter: DeadLetter) -> dict[str, Any]:
    record, origin = letter.record, letter.origin
    return {
        "partition": record.partition,
        "offset": record.offset,
        "timestamp": record.timestamp_ms,
        "origin": origin
        and dict(zip(("topic", "partition", "offset", "timestamp"), origin, strict=True)),
        "writtenByBroker": letter.is_from_broker,
        "group": letter.group,
        "attempts": letter.attempts,
        "errorClass": letter.error_class,
        "errorMessage": letter.error_message,
        "key": bytes_json(letter.key),
        "value": bytes_json(record.value),
        "headers": [[name, bytes_json(value)] for name, value in letter.headers],
    }


def _origin_text(origin: Origin) -> str:
    if origin.partition is None or origin.offset is None:
        return origin.topic
    return f"{origin.topic}-{origin.partition}@{origin.offset}"


def _shortened(text: str | None, limit: int) -> str | None:
    return text if text is None or len(text) <= limit else f"{text[: limit - 3]}..."
