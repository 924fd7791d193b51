"""Formats records for the output of `minikafka consume`."""

from __future__ import annotations

from argparse import Namespace
from collections.abc import Callable

from minikafka.cli.notation.escapes import unescape
from minikafka.cli.notation.record_format import NULL, compile_format
from minikafka.records.json_records import record_json
from minikafka_client import ConsumerRecord


def plain_delimiter(options: Namespace) -> bytes | None:
    """Return the delimiter to print after each record if the command-line options ask for nothing
    but the raw values. Otherwise return None.
    """
    if options.json or options.format is not None or options.key_delimiter is not None:
        return None
    return None if options.null else unescape(options.delimiter)


def record_printer(options: Namespace) -> Callable[[ConsumerRecord], bytes]:
    """Return a function that formats a record according to the options.

    Raises UsageError if the format string is invalid.
    """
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
