"""What `consume` prints of a record."""

from __future__ import annotations

from argparse import Namespace
from collections.abc import Callable

from minikafka.cli.notation.escapes import unescape
from minikafka.cli.notation.record_format import NULL, compile_format
from minikafka.records.json_records import record_json
from minikafka_client import ConsumerRecord


def plain_delimiter(options: Namespace) -> bytes | None:
    """What follows each value, if values are all that is printed."""
    if options.json or options.format is not None or options.key_delimiter is not None:
        return None
    return None if options.null else unescape(options.delimiter)


def record_printer(options: Namespace) -> Callable[[ConsumerRecord], bytes]:
    """The function that makes of a record what the options ask for. UsageError."""
    if options.json:
        return lambda record: record_json(*record).encode() + b"\n"
    null = NULL if options.null else b""
    if options.format is not None:
        return compile_format(options.format, null)
    delimiter = options.delimiter.replace("%", "%%")
    if options.key_delimiter is None:
        return compile_format(f"%s{delimiter}", null)
    between = options.key_delimiter.replace("%", "%%")
    return compile_format(f"%k{between}%s{delimiter}", null)
