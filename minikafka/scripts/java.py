"""Imitates the Java behavior that is visible in the output of Kafka's tools, such as the names of
exception classes and the iteration order of a `HashMap`.
"""

import re
import sys
from collections.abc import Collection
from datetime import datetime
from typing import Final

from minikafka.cli.exits import UsageError
from minikafka.runtime.printable import printable
from minikafka.text.wording import with_setting_names
from minikafka_client import BrokerError, SaslError, TlsError

_PACKAGE: Final = "org.apache.kafka.common"
_IRREGULAR_NAMES: Final = {
    "INVALID_CONFIG": "InvalidConfiguration",
    "MESSAGE_TOO_LARGE": "RecordTooLarge",
    "NON_EMPTY_GROUP": "GroupNotEmpty",
    "REQUEST_TIMED_OUT": "Timeout",
    "TOPIC_ALREADY_EXISTS": "TopicExists",
}


def message_of(error: Exception) -> str:
    """Return an error's message: the text that the broker sent if the error came from a broker, or
    else the SDK's text.
    """
    return error.message if isinstance(error, BrokerError) else with_setting_names(str(error))


def exception_text(error: Exception) -> str:
    """Format an error like the equivalent Java exception, with its full class name. Users' shell
    scripts often search the output for these class names.
    """
    if isinstance(error, BrokerError):
        code = error.code.name
        stem = code.removesuffix("_FAILED").removesuffix("_EXCEPTION").removesuffix("_ERROR")
        name = "errors." + _IRREGULAR_NAMES.get(code, stem.title().replace("_", ""))
    elif isinstance(error, SaslError):
        name = "errors.SaslAuthentication"
    elif isinstance(error, TlsError):
        name = "errors.SslAuthentication"
    else:
        name = "errors.Timeout" if isinstance(error, TimeoutError) else "Kafka"
    return f"{_PACKAGE}.{name}Exception: {message_of(error)}"


def log_error(error: Exception, context: str = "") -> None:
    """Print an error as one line on stderr. The scripts call this where Kafka's tools would log an
    exception with its stack trace.
    """
    print(printable(f"ERROR {context}{exception_text(error)}"), file=sys.stderr)


def is_true(text: str | None) -> bool:
    """Read a boolean property. Any text other than `true` is false."""
    return text is not None and text.strip().lower() == "true"


def date_text(pattern: str, time: datetime) -> str:
    """Format a time like `SimpleDateFormat`. Raises UsageError for fields other than numbers."""
    numbers = dict(zip("yMdHmsS", (*time.timetuple()[:6], time.microsecond // 1000), strict=True))

    def field(found: re.Match[str]) -> str:
        text = found[0]
        if text.startswith("'"):
            return text[1:-1] or "'"
        if text[0] not in numbers or text.startswith("MMM"):
            raise UsageError(f"the date field {text} is not supported; use {', '.join(numbers)}")
        return str(time.year % 100 if text == "yy" else numbers[text[0]]).zfill(len(text))

    return re.sub(r"'[^']*'|([A-Za-z])\1*", field, pattern)


def in_hash_order(keys: Collection[str], buckets: int = 16) -> list[str]:
    """Return ASCII keys in the order in which a `java.util.HashMap` iterates over them.

    `buckets` is the map's initial capacity, which is a power of two.
    """
    while len(keys) > buckets * 3 // 4:
        buckets *= 2

    def bucket(key: str) -> int:
        code = 0
        for character in key:
            code = (31 * code + ord(character)) & 0xFFFFFFFF
        return (code ^ code >> 16) % buckets

    return sorted(keys, key=bucket)
