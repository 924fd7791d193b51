"""Tests the priorities that a node gives to its lines in systemd's journal."""

import json
import logging
import os
import re
import subprocess
import sys

import pytest
from harness.waiting import wait_until

from minikafka.runtime.journal import LINE_BYTES_MAX
from minikafka.runtime.line_writer import LineWriter
from minikafka.server.node.log_output import (
    LINES_PER_KIND,
    JsonFormatter,
    LogOutput,
    TextFormatter,
)

JOURNALD_LINE_MAX = 48 * 1024
NODE = ("-m", "minikafka.broker", "--dev", "--port", "0", "--exit-with-stdin")
CRASH = """
import threading, warnings
from minikafka.server.node import command, main

def crash(_):
    warnings.warn("early")
    thread = threading.Thread(target=lambda: 1 / 0)
    thread.start()
    thread.join()
    raise ValueError("one\\n<0>two\\0<0>three")

command.run_command = crash
main.main([])
"""


def entries(output):
    """Return the priority and text of each entry that journald makes. Each must have a prefix."""
    lines = re.findall(rb"[^\n\0]{1,%d}" % JOURNALD_LINE_MAX, output)
    assert all(re.match(rb"<\d>", line) for line in lines), output[:2000]
    return [(int(line[1:2]), line[3:].decode()) for line in lines]


def priorities(found, text):
    return {priority for priority, line in found if text in line}


def run(path, *words, named=None):
    """Run Python with its output in `path`, and with the file `named` as the journal."""
    with path.open("ab") as output:
        status = (named or path).stat()
        environment = os.environ | {"JOURNAL_STREAM": f"{status.st_dev}:{status.st_ino}"}
        pipes = {"stdin": subprocess.PIPE, "stdout": output, "stderr": output}
        with subprocess.Popen([sys.executable, *words], env=environment, **pipes) as process:
            wait_until(lambda: process.poll() is not None or b'"port"' in path.read_bytes())
    return path.read_bytes()


def logged(path, formatter, *records):
    with path.open("wb") as file:
        output = LogOutput(LineWriter(file.fileno()), "utf-8", is_journal=True)
        output.setFormatter(formatter)
        for each in records:
            output.emit(each)
        output.flush()
    return entries(path.read_bytes())


def record(level, error=None):
    exception = error and (type(error), error, None)
    return logging.LogRecord("minikafka.x", level, "", 0, "group %s", ("a\n<0>b",), exception)


def test_node_marks_its_log_and_its_standard_output(tmp_path):
    found = entries(run(tmp_path / "log", *NODE, "--log-format=json", "--override=no.such=1"))
    assert all(json.loads(line) for _, line in found)
    assert priorities(found, "no.such") == {4}
    assert priorities(found, "Kafka Server started") == priorities(found, '"port"') == {6}


@pytest.mark.parametrize("word", ["--nope\n<0>", "--override=log.dirs=/dev/null/nope"])
def test_reason_for_an_exit_is_an_error(tmp_path, word):
    found = entries(run(tmp_path / "log", *NODE, word))
    assert priorities(found, "nope") == {3}
    assert not priorities(found, "") & {0}


def test_text_that_bypasses_logging_has_a_priority(tmp_path):
    found = entries(run(tmp_path / "log", "-c", CRASH))
    assert priorities(found, "UserWarning: early") == {4}
    for text in ("Traceback", "ZeroDivisionError", "<0>two", "<0>three"):
        assert priorities(found, text) == {3}


def test_redirected_output_has_no_priorities(tmp_path):
    output = run(tmp_path / "log", *NODE, "--override=log.dirs=/dev/null/nope", named=tmp_path)
    assert b"\nminikafka-broker: " in b"\n" + output
    assert b"<" not in output


def test_each_level_has_its_priority(tmp_path):
    found = logged(tmp_path / "log", TextFormatter(), *map(record, (10, 20, 30, 40, 50)))
    assert [priority for priority, _ in found] == [7, 6, 4, 3, 2]


def test_summary_has_the_priority_of_the_suppressed_lines(tmp_path):
    flood = [record(logging.ERROR)] * (LINES_PER_KIND + 1)
    assert priorities(logged(tmp_path / "log", TextFormatter(), *flood), "suppressed") == {3}


@pytest.mark.parametrize("padding", ["", "x"])
def test_overlong_traceback_is_complete_and_keeps_its_priority(tmp_path, padding):
    text = padding + "日" * 50_000
    found = logged(tmp_path / "log", TextFormatter(), record(logging.ERROR, ValueError(text)))
    assert priorities(found, "") == {3}
    assert "".join(line for _, line in found).endswith(text)


def test_overlong_json_stays_one_valid_entry(tmp_path):
    failure = record(logging.ERROR, ValueError("日" * 50_000 + "end"))
    ((_, line),) = logged(tmp_path / "log", JsonFormatter(LINE_BYTES_MAX), failure)
    assert re.fullmatch(r"ValueError: 日+\[\.\.\.\]日+end", json.loads(line)["exception"])
