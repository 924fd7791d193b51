"""How a node's log looks and where it goes (docs/logging.md).

Every line passes here, so no caller has to escape a name or to hold back a flood.
"""

from __future__ import annotations

import asyncio
import logging
import os
import re
import sys
from collections import Counter
from collections.abc import Callable
from contextlib import suppress
from datetime import UTC, datetime
from typing import Final, TextIO

from minikafka.runtime.line_writer import LineWriter
from minikafka.runtime.printable import printable

WINDOW_S: Final = 60
LINES_PER_KIND: Final = 200
_LINES_PER_KIND_OF: Final = {
    "minikafka.changes": 1000,
    "minikafka.authorizer": 1000,
    "minikafka.log": 10_000,  # damage, and what recovery has cut
}
LINES_PER_REASON: Final = 10
"""Of lines about connections that differ in nothing but numbers."""
_OF_CONNECTIONS: Final = "minikafka.network"
_NUMBERS: Final = re.compile(r"\d+")
_MESSAGE_LENGTH_MAX: Final = 4000


def set_up_logging(level: str, line_format: str) -> None:
    """Send the log to stderr, as "text" or "json"; what is queued is written at the exit."""
    logging.addLevelName(logging.WARNING, "WARN")
    handler: logging.Handler = logging.NullHandler()
    if sys.stderr is not None:  # else descriptor 2 may be any file's by now
        handler = LogOutput(LineWriter(sys.stderr.fileno()), sys.stderr.encoding)
        handler.setFormatter(JsonFormatter() if line_format == "json" else TextFormatter())
    root = logging.getLogger()
    root.addHandler(handler)
    root.setLevel(level)
    logging.getLogger("asyncio").setLevel(logging.WARNING)
    logging.captureWarnings(True)


def say(stream: TextIO | None, text: str) -> None:
    """A message of the command, behind what has been logged; nobody need be reading either."""
    if stream is not None:
        for handler in logging.getLogger().handlers:
            handler.flush()
        writer = LineWriter(stream.fileno())
        writer.write(os.fsencode(text + "\n"))
        writer.flush()


class TextFormatter(logging.Formatter):
    """Kafka's `[time] LEVEL text (logger)` with the time zone; a traceback follows, indented."""

    def format(self, record: logging.LogRecord) -> str:
        time = _local_time(record).replace("T", " ").replace(".", ",")
        lines = [f"[{time}] {record.levelname} {_message(record)} ({record.name})"]
        if record.exc_info:
            lines += self.formatException(record.exc_info).split("\n")
        return "\n\t".join(map(printable, lines))


class JsonFormatter(logging.Formatter):
    """One object in ASCII: time, level, logger, message, and perhaps exception."""

    def format(self, record: logging.LogRecord) -> str:
        import json

        fields = {
            "time": _local_time(record),
            "level": record.levelname,
            "logger": record.name,
            "message": printable(_message(record)),  # `jq -r` brings it to a terminal
        }
        if record.exc_info:
            lines = self.formatException(record.exc_info).split("\n")
            fields["exception"] = "\n".join(map(printable, lines))
        return json.dumps(fields)


def _local_time(record: logging.LogRecord) -> str:
    time = datetime.fromtimestamp(record.created, UTC).astimezone()
    return time.isoformat(timespec="milliseconds")


def _message(record: logging.LogRecord) -> str:
    """A long one loses its middle, where the names are: its end tells what has happened."""
    text, half = record.getMessage(), _MESSAGE_LENGTH_MAX // 2
    return text if len(text) <= _MESSAGE_LENGTH_MAX else f"{text[:half]}[...]{text[-half:]}"


class LogOutput(logging.Handler):
    """Writes a limited number of lines of each kind in a window, and then how many it has left out.

    Lines are of one kind if they have the same template. Who asks for DEBUG gets them all.
    """

    def __init__(self, writer: LineWriter, encoding: str) -> None:
        super().__init__()
        self._writer = writer
        self._encoding = encoding
        self._told_dropped_count = 0
        self._awaits_reader = False
        self._window_start_s = 0.0
        self._counts: Counter[str] = Counter()
        self._left_out: dict[str, tuple[int, logging.LogRecord]] = {}

    def emit(self, record: logging.LogRecord) -> None:
        if not 0 <= record.created - self._window_start_s < WINDOW_S:
            self._tell_left_out()
            self._window_start_s = record.created
            self._counts.clear()
        try:
            if logging.getLogger(record.name).isEnabledFor(logging.DEBUG) or self._admit(record):
                self._write(record)
        except (TypeError, ValueError):  # arguments that do not fit their template
            self._write(_own_line("a line cannot be made of %r", record.msg))

    def flush(self) -> None:
        """Say what is still untold, and give the reader a moment."""
        self._writer.flush()
        self._tell_left_out()
        self._tell_dropped()
        self._writer.flush()

    def _admit(self, record: logging.LogRecord) -> bool:
        # Without arguments there is no template: asyncio's lines, for example.
        kind = str(record.msg) if record.args else _NUMBERS.sub("", str(record.msg))[:80]
        limits = {kind: _LINES_PER_KIND_OF.get(record.name, LINES_PER_KIND)}
        if record.name.startswith(_OF_CONNECTIONS):
            limits[_NUMBERS.sub("", _message(record)) + "\n"] = LINES_PER_REASON
        if all(self._counts[key] < limit for key, limit in limits.items()):
            self._counts.update(limits.keys())
            return True
        if not self._left_out:
            _call_later(self._window_start_s + WINDOW_S - record.created, self._tell_left_out)
        count, _ = self._left_out.get(kind, (0, record))
        self._left_out[kind] = count + 1, record
        return False

    def _tell_left_out(self) -> None:
        left_out, self._left_out = self._left_out, {}
        for count, last in left_out.values():
            line = _own_line("%d similar lines were left out, the last: %s", count, _message(last))
            line.name, line.levelname = last.name, last.levelname
            self._write(line)

    def _write(self, record: logging.LogRecord) -> None:
        self._tell_dropped()
        if not self._writer.write(self._encoded(record)) and not self._awaits_reader:
            self._await_reader()

    def _await_reader(self) -> None:
        self._tell_dropped()
        self._awaits_reader = self._writer.dropped_count > self._told_dropped_count
        if self._awaits_reader:
            _call_later(1, self._await_reader)

    def _tell_dropped(self) -> None:
        count = self._writer.dropped_count - self._told_dropped_count
        if count:
            line = _own_line("%d lines were dropped: the log was not read, or had no room", count)
            is_told = self._writer.write(self._encoded(line))
            self._told_dropped_count += count if is_told else 1  # itself it does not count

    def _encoded(self, record: logging.LogRecord) -> bytes:
        return f"{self.format(record)}\n".encode(self._encoding, "backslashreplace")


def _call_later(delay_s: float, callback: Callable[[], None]) -> None:
    with suppress(RuntimeError):  # without a loop the next line or the exit tells
        asyncio.get_running_loop().call_later(delay_s, callback)


def _own_line(template: str, *arguments: object) -> logging.LogRecord:
    return logging.LogRecord("minikafka.broker", logging.WARNING, "", 0, template, arguments, None)
