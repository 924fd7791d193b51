"""Formats the records of `kafka-console-consumer`, as `DefaultMessageFormatter` does."""

import struct
from collections.abc import Callable, Mapping
from functools import partial
from typing import Final

from minikafka.cli.exits import ToolError, UsageError
from minikafka.scripts.java import is_true
from minikafka.server.settings.kinds import double_text
from minikafka_client import ConsumerRecord, FetchedBatch

Record = ConsumerRecord[bytes, bytes]
Batch = FetchedBatch[bytes, bytes]

_COLUMNS: Final = (
    "timestamp",
    "partition",
    "offset",
    "delivery",
    "epoch",
    "headers",
    "key",
    "value",
)


class UnreadableRecord(ToolError):
    """Raised when the chosen deserializer cannot read a key, a value or a header."""


def _number(name: str, layout: str, data: bytes) -> bytes:
    size = struct.calcsize(layout)
    if len(data) != size:
        raise UnreadableRecord(
            "org.apache.kafka.common.errors.SerializationException: Size of data received by "
            f"{name}Deserializer is not {size}"
        )
    (number,) = struct.unpack(layout, data)
    return (double_text(number) if isinstance(number, float) else str(number)).encode()


def _text(data: bytes) -> bytes:
    return data.decode(errors="replace").encode()


_DESERIALIZERS: Final[Mapping[str, Callable[[bytes], bytes]]] = {
    "String": _text,
    "UUID": _text,
    "Short": partial(_number, "Short", ">h"),
    "Integer": partial(_number, "Integer", ">i"),
    "Long": partial(_number, "Long", ">q"),
    "Double": partial(_number, "Double", ">d"),
}


class MessageFormatter:
    """Formats a record as a line of output. The `print.*` properties, such as `print.key`, select
    which parts of the record are included.
    """

    def __init__(self, properties: Mapping[str, str]) -> None:
        def mark(name: str, default: str) -> bytes:
            return properties.get(name, default).encode(errors="surrogateescape")

        switches = {"print.value": "true", **properties}
        self._columns = [name for name in _COLUMNS if is_true(switches.get(f"print.{name}"))]
        self._between_columns = mark("key.separator", "\t")
        self._between_headers = mark("headers.separator", ",")
        self._end = mark("line.separator", "\n") if self._columns else b""
        self._null = mark("null.literal", "null")
        self._deserializers = {
            part: _deserializer(part, properties.get(f"{part}.deserializer"))
            for part in ("headers", "key", "value")
        }

    def format(self, record: Record, batch: Batch) -> bytes:
        """Return the line of output for a record. Raises UnreadableRecord if a deserializer cannot
        read the record's key, value or headers.
        """
        cells = [self._cell(name, record, batch) for name in self._columns]
        return self._between_columns.join(cells) + self._end

    def _cell(self, column: str, record: Record, batch: Batch) -> bytes:
        if column in ("value", "key"):
            return self._shown(column, record.value if column == "value" else record.key)
        if column == "headers":
            pairs = (k.encode() + b":" + self._shown(column, v) for k, v in record.headers)
            return self._between_headers.join(pairs) or b"NO_HEADERS"
        if column == "timestamp":
            kind = b"LogAppendTime" if batch.has_log_append_time else b"CreateTime"
            return b"%s:%d" % (kind, record.timestamp_ms)
        # Kafka's console consumer passes neither an epoch nor a delivery count to its formatter.
        numbers = {"partition": record.partition, "offset": record.offset}
        return f"{column.title()}:{numbers.get(column, 'NOT_PRESENT')}".encode()

    def _shown(self, part: str, data: bytes | None) -> bytes:
        return self._null if data is None else self._deserializers[part](data)


def _deserializer(part: str, java_class: str | None) -> Callable[[bytes], bytes]:
    if not java_class:
        return bytes
    name = java_class.strip().removeprefix("org.apache.kafka.common.serialization.")
    if (found := _DESERIALIZERS.get(name.removesuffix("Deserializer"))) is None:
        raise UsageError(
            f"the {part} deserializer {java_class} is not supported; use one of Kafka's own "
            f"deserializers for {', '.join(_DESERIALIZERS)}"
        )
    return found
