"""Tests log formatting, rate limiting, and output that nobody reads."""

import json
import logging
import os
import re
import subprocess
import sys
from collections.abc import Iterator
from datetime import datetime
from pathlib import Path

import pytest

from minikafka.runtime.line_writer import QUEUED_BYTES_MAX, LineWriter
from minikafka.server.node import log_output
from minikafka.server.node.log_output import JsonFormatter, LogOutput, TextFormatter

NASTY = "a\n[now] ERROR forged\r\x1b[2J\x9b\u202e\u2028\u200b\udc80 é 日本"
SHOWN = r"a\n[now] ERROR forged\r\x1b[2J\x9b\u202e\u2028\u200b\udc80 é 日本"


def record(template: str, *arguments: object, name: str = "minikafka.x") -> logging.LogRecord:
    return logging.LogRecord(name, logging.INFO, "", 0, template, arguments, None)


def output_to(descriptor: int) -> LogOutput:
    output = LogOutput(LineWriter(descriptor), "utf-8")
    output.setFormatter(TextFormatter())
    return output


@pytest.fixture
def to_file(tmp_path: Path) -> Iterator[LogOutput]:
    with (tmp_path / "log").open("wb") as file:
        output = output_to(file.fileno())
        yield output
        output.flush()


def test_line_has_a_time_zone_and_escapes_control_characters() -> None:
    line = TextFormatter().format(record("group %s", NASTY))
    time, rest = line[1:].split("] ", 1)
    assert datetime.fromisoformat(time).tzinfo is not None
    assert rest == f"INFO group {SHOWN} (minikafka.x)"
    fields = json.loads(JsonFormatter().format(record("group %s", NASTY)))
    assert datetime.fromisoformat(fields.pop("time")).tzinfo is not None
    assert fields == {"level": "INFO", "logger": "minikafka.x", "message": f"group {SHOWN}"}


def test_exception_cannot_forge_lines_and_long_messages_keep_their_end() -> None:
    failed = record("group %s has failed", "g" * 30_000)
    failed.exc_info = (ValueError, ValueError(NASTY), None)
    first, *others = TextFormatter().format(failed).split("\n")
    assert len(first) < 4100
    assert first.endswith("has failed (minikafka.x)")
    assert others
    assert all(line[0] == "\t" and line[1:].isprintable() for line in others)


def test_flood_is_suppressed_without_hiding_other_lines(to_file: LogOutput, tmp_path: Path) -> None:
    for number in range(1000):
        to_file.handle(record("topic %s", f"t{number}"))
        to_file.handle(record("h:%d closed: %s", number, "HTTP", name="minikafka.network.x"))
    to_file.handle(record("h:%d closed: %s", 1, "too large", name="minikafka.network.x"))
    later = record("topic %s", "later")
    later.created += log_output.WINDOW_S
    to_file.handle(later)
    text = (tmp_path / "log").read_text()
    assert text.count("INFO topic t") == log_output.LINES_PER_KIND
    assert len(re.findall(r"INFO h:\d+ closed: HTTP", text)) == log_output.LINES_PER_REASON
    assert "closed: too large" in text
    assert "suppressed 800 similar lines; the last was: topic t999" in text
    assert "suppressed 990 similar lines; the last was: h:999 closed: HTTP" in text
    assert text.endswith("topic later (minikafka.x)\n")


@pytest.mark.parametrize("is_blocking", [True, False])
def test_unread_output_is_bounded_and_dropped_lines_are_counted(is_blocking: bool) -> None:
    reading, writing = os.pipe()
    os.set_blocking(writing, is_blocking)
    output = output_to(writing)
    for _ in range(1000):
        output.handle(record("%s", "x" * 3000, name="minikafka.log"))
    with os.fdopen(reading, "rb") as reader:
        read_count = dropped_count = 0
        while read_count + dropped_count < 1000:
            line = reader.readline()
            found = re.search(rb"dropped (\d+) log lines", line)
            read_count += found is None
            dropped_count += int(found[1]) if found else 0
            output._report_dropped()  # The event loop's timer would do this.
    os.close(writing)
    assert read_count + dropped_count == 1000
    assert 0 < read_count * 3000 <= QUEUED_BYTES_MAX + (1 << 17)


def test_closed_pipe_only_drops_lines() -> None:
    reading, writing = os.pipe()
    os.close(reading)
    writer = LineWriter(writing)
    writer.write(b"lost\n")
    while not writer.dropped_count:
        writer.flush()
    os.close(writing)


WITHOUT_DESCRIPTORS = """
import logging, resource, sys
from minikafka.server.node.log_output import set_up_logging

def work():
    raise KeyError("the cause")

set_up_logging("INFO", sys.argv[1])
resource.setrlimit(resource.RLIMIT_NOFILE, (3, 3))
try:
    work()
except KeyError:
    logging.getLogger("minikafka.broker").exception("the work failed")
"""


@pytest.mark.skipif(sys.platform == "win32", reason="Windows has no limit on descriptors")
@pytest.mark.parametrize("line_format", ["text", "json"])
def test_first_traceback_is_logged_although_no_descriptor_is_free(line_format: str) -> None:
    command = [sys.executable, "-c", WITHOUT_DESCRIPTORS, line_format]
    done = subprocess.run(command, capture_output=True, text=True, timeout=60, check=True)
    assert re.search(r"(?s)the work failed.*line 6, in work.*KeyError: 'the cause'", done.stderr)
