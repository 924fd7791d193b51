"""Reads the origin and the cause of a dead letter from its headers.

Any client can write to a dead-letter topic, so a header that is missing or malformed counts as
unknown. `parse_dead_letter` is the only function that knows the names of the headers.
"""

from __future__ import annotations

import re
from typing import Final, NamedTuple

from minikafka_client import ConsumerRecord

_PREFIX: Final = "dead-letter."
_TOPIC_NAME: Final = re.compile(r"[a-zA-Z0-9._-]{1,249}")
_NUMBER: Final = re.compile(r"[0-9]{1,19}")


class Origin(NamedTuple):
    """The location and the timestamp of the record that failed."""

    topic: str
    partition: int | None
    offset: int | None
    timestamp_ms: int | None


class DeadLetter(NamedTuple):
    """A record of a dead-letter topic, with the facts that its headers state.

    `record` is the record as it is stored. `key` and `headers` are those of the original record.
    `origin` is None if the record names no original topic. Then it is either not a dead letter, or
    was too large for the added headers.
    """

    record: ConsumerRecord
    key: bytes | None
    headers: tuple[tuple[str, bytes | None], ...]
    origin: Origin | None
    group: str | None
    attempts: int | None
    error_class: str | None
    error_message: str | None

    @property
    def position(self) -> str:
        """The location in the dead-letter topic, as `PARTITION:OFFSET`."""
        return f"{self.record.partition}:{self.record.offset}"

    @property
    def has_content(self) -> bool:
        """Whether the key and the value are the original's. They are not if the worker could not
        read the original's batch.
        """
        return self.error_class != "UnreadableBatch"

    @property
    def cause(self) -> str | None:
        """The class and the message of the error, as in `KeyError: 'id'`, or None if unknown."""
        return ": ".join(filter(None, (self.error_class, self.error_message))) or None


def parse_dead_letter(record: ConsumerRecord) -> DeadLetter:
    """Interpret the `dead-letter.*` headers that `Service` and `ShareService` add to a record."""
    facts = {
        name.removeprefix(_PREFIX): value.decode(errors="replace")
        for name, value in record.headers
        if name.startswith(_PREFIX) and value is not None
    }
    origin, key = None, record.key
    if _TOPIC_NAME.fullmatch(topic := facts.get("topic", "")):
        numbers = (_number(facts.get(name)) for name in ("partition", "offset", "timestamp"))
        origin = Origin(topic, *numbers)
        # A service makes up this key for a record without one, if the topic is compacted.
        if key == f"{topic}-{origin.partition}@{origin.offset}".encode():
            key = None
    return DeadLetter(
        record=record,
        key=key,
        headers=tuple(each for each in record.headers if not each[0].startswith(_PREFIX)),
        origin=origin,
        group=facts.get("group"),
        attempts=_number(facts.get("attempts")),
        error_class=facts.get("error.class"),
        error_message=facts.get("error.message"),
    )


def _number(text: str | None) -> int | None:
    return int(text) if text is not None and _NUMBER.fullmatch(text) else None
