"""Tests `produce --key-field` and `--time-field`, and the advice for a FILE argument."""

from pathlib import Path

import pytest
from harness.brokers.broker import RunningBroker
from harness.tools.commands import Commands

FIELDS = "--key-field", "id", "--time-field", "t"
ROW = '{"id": "é", "t": "2026-01-31T12:00Z"}'


@pytest.fixture
def cli(shared_broker: RunningBroker) -> Commands:
    return Commands(shared_broker.bootstrap)


def create(cli: Commands, name: str) -> str:
    cli.run("topics", "create", name, "-p", 1, "-c", "retention.ms=-1")
    return name


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_lines_become_values_with_their_keys_and_times(cli: Commands, encoding: str) -> None:
    name = create(cli, f"import-{encoding}")
    lines = f"{ROW}\r\n\r\n{ROW}".encode(encoding)
    assert cli.run("produce", name, *FIELDS, "-H", "a=1", stdin=lines).err == ""
    shown = cli.run("consume", name, "-e", "-f", r"%k %T %h %s\n").out
    assert shown == f"é 1769860800000 a=1 {ROW}\n" * 2


def test_a_line_without_its_field_is_named_with_the_number_written(cli: Commands) -> None:
    name = create(cli, "import-stopped")
    lines = f'{ROW}\n\n{ROW}\n{{"id": 1}}\n{ROW}\n'.encode()
    assert cli.run("produce", name, *FIELDS, stdin=lines, code=1).err == (
        'minikafka produce: line 4: the field t is missing from {"id": 1}. 2 lines were written\n'
    )
    assert cli.run("consume", name, "-e").out == f"{ROW}\n" * 2


def test_rejected_lines_are_not_counted_as_written(cli: Commands) -> None:
    name = create(cli, "import-rejected")
    lines = b'{"id": 1, "a": "%b"}\n{}\n' % (b"x" * 2_000_000)
    errors = cli.run("produce", name, "--key-field", "id", stdin=lines, code=1).err
    assert ("again from line 1," in errors, "was written" in errors) == (True, False)


def test_an_import_waits_for_buffer_space(cli: Commands) -> None:
    name, small = create(cli, "import-full"), ("-X", "buffer.memory=4096", "-X", "batch.size=512")
    rows = [f'{{"id": {number}, "t": {1769860800000 + number}}}' for number in range(1000)]
    cli.run("produce", name, *FIELDS, *small, stdin="\n".join(rows).encode())
    shown = cli.run("consume", name, "-e", "-f", r'{"id": %k, "t": %T}\n').out
    assert shown.splitlines() == rows


@pytest.mark.parametrize(
    ("words", "advice"),
    [("a.jsonl", "< FILE"), ("--json", "omit --json"), ("-K:", "-K"), ("-k a", "omit -k")],
)
def test_contradicting_options_are_refused(cli: Commands, words: str, advice: str) -> None:
    assert advice in cli.run("produce", "t", *FIELDS, *words.split(), code=2).err


def test_a_terminal_is_told_that_a_file_is_one_record(cli: Commands, tmp_path: Path) -> None:
    name = create(cli, "import-file")
    (path := tmp_path / "rows.jsonl").write_text("1\n2\n")
    assert "each FILE is sent as one record" in cli.answering("", "produce", name, path).err
    assert cli.run("produce", name, path).err == ""
    assert cli.run("consume", name, "-e", "-f", "%s;").out == "1\n2\n;" * 2
