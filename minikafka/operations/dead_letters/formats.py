"""Reads the origin and the cause of a dead letter from its headers.

The SDK's services add `dead-letter.*` headers to the failed record. A broker writes a new record
with `__dlq.errors.*` headers (KIP-1191). Spring for Apache Kafka adds `kafka_dlt-*` headers, or
`kafka_original-*` and `kafka_exception-*` if the record has passed through its retry topics.

Any client can write to a dead-letter topic, so a header that is missing or malformed counts as
unknown. No other module of the tools knows the names of the headers.
"""

import re
from typing import Final, NamedTuple

from minikafka.protocol.topic_names import illegal_name_reason
from minikafka_client import ConsumerRecord

_PREFIX: Final = "dead-letter."
_BROKER_PREFIX: Final = "__dlq.errors."
_SPRING_HEADER: Final = re.compile(
    r"kafka_(?:dlt-)?(?:key-)?((?:original|exception)-.+)|retry_topic-.+"
)
_NUMBER: Final = re.compile(r"[0-9]{1,19}")


class Origin(NamedTuple):
    """The location and the timestamp of the record that failed."""

    topic: str
    partition: int | None
    offset: int | None
    timestamp_ms: int | None


class DeadLetter(NamedTuple):
    """A record from a dead-letter topic, together with the information parsed from its headers.

    `record` is the record as it is stored in the dead-letter topic. `key` and `headers` are those
    of the original record, which is the one whose processing failed.

    `origin` is None if the headers name no original topic. In that case the record either is not a
    dead letter, or was so large that the dead-letter headers could not be added.

    `is_from_broker` is true if a broker wrote the dead letter. Such a dead letter may lack the
    headers of the original record, and also its key and value.
    """

    record: ConsumerRecord
    key: bytes | None
    headers: tuple[tuple[str, bytes | None], ...]
    origin: Origin | None
    group: str | None
    attempts: int | None
    error_class: str | None
    error_message: str | None
    is_from_broker: bool = False

    @property
    def position(self) -> str:
        """The location in the dead-letter topic, as `PARTITION:OFFSET`."""
        return f"{self.record.partition}:{self.record.offset}"

    @property
    def has_content(self) -> bool:
        """Whether this dead letter contains the key and the value of the record that failed.

        It does not if the SDK service that wrote it could not read the failed record's batch, or if
        a broker wrote it without a copy. A copy may consist of only headers.
        """
        if self.is_from_broker:
            return self.key is not None or self.record.value is not None or bool(self.headers)
        return self.error_class != "UnreadableBatch"

    @property
    def cause(self) -> str | None:
        """The class and the message of the error, as in `KeyError: 'id'`, or None if unknown."""
        return ": ".join(filter(None, (self.error_class, self.error_message))) or None


def parse_dead_letter(record: ConsumerRecord) -> DeadLetter:
    """Parse the headers of a record from a dead-letter topic, and return a `DeadLetter`.

    The headers may have been written by a broker, by the SDK's services or by Spring.
    """
    # A dead letter that fails again has both kinds of headers, and each writer puts its own last.
    names = (name for name, _ in reversed(record.headers))
    last = next((each for each in names if each.startswith((_PREFIX, _BROKER_PREFIX))), "")
    if last.startswith(_BROKER_PREFIX) and (facts := _facts(record, _BROKER_PREFIX)):
        return DeadLetter(
            record=record,
            key=record.key,
            headers=_other_headers(record, _BROKER_PREFIX),
            origin=_origin(facts),
            group=facts.get("group"),
            attempts=_number(facts.get("delivery.count")),
            error_class=None,
            error_message=facts.get("message"),
            is_from_broker=True,
        )
    facts = _facts(record, _PREFIX)
    if not facts and (letter := _of_spring(record)).origin:
        return letter
    origin, key = _origin(facts), record.key
    # A service makes up this key for a record without one, if the topic is compacted.
    if origin and key == f"{origin.topic}-{origin.partition}@{origin.offset}".encode():
        key = None
    return DeadLetter(
        record=record,
        key=key,
        headers=_other_headers(record, _PREFIX),
        origin=origin,
        group=facts.get("group"),
        attempts=_number(facts.get("attempts")),
        error_class=facts.get("error.class"),
        error_message=facts.get("error.message"),
    )


def _of_spring(record: ConsumerRecord) -> DeadLetter:
    """Parse Spring's headers. If a record has failed several times, the last failure counts."""
    facts, headers = {}, []
    for name, value in record.headers:
        if not (match := _SPRING_HEADER.fullmatch(name)):
            headers.append((name, value))
        elif match[1] and value:
            fact = match[1].removeprefix("original-")
            # Spring writes big-endian numbers, but other libraries that use its names write text.
            is_binary = fact in ("partition", "offset", "timestamp") and not value.isdigit()
            if is_binary and len(value) in (4, 8):
                facts[fact] = str(int.from_bytes(value, signed=True))
            else:
                facts[fact] = value.decode(errors="replace")
    return DeadLetter(
        record=record,
        key=record.key,
        headers=tuple(headers),
        origin=_origin(facts),
        group=facts.get("consumer-group"),
        attempts=None,
        # The outer exception is usually Spring's ListenerExecutionFailedException.
        error_class=facts.get("exception-cause-fqcn") or facts.get("exception-fqcn"),
        error_message=facts.get("exception-message"),
    )


def _facts(record: ConsumerRecord, prefix: str) -> dict[str, str]:
    return {
        name.removeprefix(prefix): value.decode(errors="replace")
        for name, value in record.headers
        if name.startswith(prefix) and value is not None
    }


def _other_headers(record: ConsumerRecord, prefix: str) -> tuple[tuple[str, bytes | None], ...]:
    return tuple(each for each in record.headers if not each[0].startswith(prefix))


def _origin(facts: dict[str, str]) -> Origin | None:
    if illegal_name_reason(topic := facts.get("topic", "")):
        return None
    return Origin(
        topic, *(_number(facts.get(name)) for name in ("partition", "offset", "timestamp"))
    )


def _number(text: str | None) -> int | None:
    return int(text) if text is not None and _NUMBER.fullmatch(text) else None
