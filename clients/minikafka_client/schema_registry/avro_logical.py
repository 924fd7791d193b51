"""Avro's logical types: fastavro's conversions, kept from rounding or refusing what is valid.

Those that an application has added to fastavro's `LOGICAL_READERS` and `LOGICAL_WRITERS` apply too.
"""

import struct
from collections.abc import Callable
from datetime import timedelta
from decimal import MAX_PREC, Context, Decimal, DecimalException, Inexact, InvalidOperation
from typing import Any, Final, TypeAlias

from minikafka_client.extras import requires_extra
from minikafka_client.schema_registry.avro_types import AvroType

with requires_extra("avro"):
    from fastavro.read import LOGICAL_READERS
    from fastavro.write import LOGICAL_WRITERS

Convert: TypeAlias = Callable[[Any], Any]

_DURATION: Final = struct.Struct("<III")
"""Months, days and milliseconds."""
_NARROWER_IN_PYTHON: Final = ("date", "time", "local-timestamp", "uuid")
"""Prefixes. Python's years end with 9999, while databases write "infinity" as the largest long."""


def to_underlying(of: AvroType) -> Convert | None:
    """From a Python object to the underlying type; other values pass. None without logical type."""
    name, attributes = of.logical_type, dict(of.attributes)
    if (of.kind, name, attributes.get("size")) == ("fixed", "duration", _DURATION.size):
        return _pack_duration
    prepare = LOGICAL_WRITERS.get(f"{of.kind}-{name}")
    if prepare is None:
        return None
    if name == "decimal":
        return lambda value: prepare(_rescaled(value, attributes), attributes)
    return lambda value: prepare(value, attributes)


def from_underlying(of: AvroType) -> Convert | None:
    """The reverse. A value that the Python type cannot hold stays of the underlying type."""
    name, attributes = of.logical_type, dict(of.attributes)
    read = LOGICAL_READERS.get(f"{of.kind}-{name}")
    if name is None or read is None:
        return None
    if name == "decimal":
        attributes["precision"] = MAX_PREC  # else more digits than declared would be rounded

    def convert(value: Any) -> Any:
        if name == "duration" and (len(value) != _DURATION.size or any(value[:4])):
            return value  # a month has no length in days
        try:
            return read(value, attributes, None)
        except (OverflowError, ValueError):
            if not name.startswith(_NARROWER_IN_PYTHON):
                raise
            return value

    return convert


def _rescaled(value: Any, attributes: dict[str, Any]) -> Any:
    if not isinstance(value, Decimal):
        return value
    precision, scale = attributes["precision"], attributes.get("scale", 0)
    exact = Context(precision, traps=[Inexact, InvalidOperation])
    refusal = f"{value} is no decimal of precision {precision} and scale {scale}"
    if not value.is_finite():
        raise ValueError(refusal)
    try:
        return exact.plus(exact.quantize(value, Decimal((0, (1,), -scale))))  # plus: no -0
    except DecimalException:
        raise ValueError(refusal) from None


def _pack_duration(value: Any) -> Any:
    if not isinstance(value, timedelta):
        return value
    if value.days < 0:
        raise ValueError("a duration cannot be negative")
    return _DURATION.pack(0, value.days, value.seconds * 1000 + value.microseconds // 1000)
