"""Tests that an option without a value, as after `--topic $UNSET`, never selects everything."""

import pytest

from minikafka.cli.compatibility import normalize_arguments
from minikafka.cli.main import main


@pytest.mark.parametrize(
    "line",
    [
        "partitions elect --unclean --topic",
        "partitions elect --topic --unclean",
        "partitions cancel --topic --",
        "partitions cancel --topic a --topic",
        "partitions --topic cancel",
        "partitions -b localhost:1 --topic cancel",
        "-b localhost:1 partitions cancel --topic",
        "topics --delete --topic --regex .*",
        "groups reset-offsets g --to-latest --execute --topic",
        "acls remove --topic t --allow-principal",
    ],
)
def test_option_without_a_value_is_a_usage_error(line, capsys, monkeypatch):
    monkeypatch.setenv("MINIKAFKA_BOOTSTRAP_SERVER", "localhost:1")
    assert main(line.split()) == 2
    error = capsys.readouterr().err
    assert "--topic needs the name of a topic" in error or "expected one argument" in error


@pytest.mark.parametrize(
    ("tool", "given", "parsed"),
    [
        ("partitions", "elect --topic a --unclean", "elect a --unclean"),
        ("partitions", "cancel --topic=a", "cancel a"),
        ("topics", "--topic a --delete", "delete a"),
        ("consume", "-t -- -a", "-- -a"),
        ("consume", "-t -1", "-1"),
    ],
)
def test_topic_option_with_a_value_becomes_a_name(tool, given, parsed):
    assert normalize_arguments(tool, given.split()) == parsed.split()
