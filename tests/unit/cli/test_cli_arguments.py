"""Tests parsing of `-X` client settings and of `-o` offset arguments."""

import pytest

from minikafka.cli.commands.consume.offsets import Range, parse_range
from minikafka.cli.connecting.client_configs import ADMIN, CONSUMER, PRODUCER, client_arguments
from minikafka.cli.exits import UsageError
from minikafka.cli.notation.times import date_ms, time_ms
from minikafka_client import Admin, Consumer, Producer


def test_kafka_setting_names_map_to_sdk_arguments() -> None:
    words = ["acks=1", "linger.ms=5", "compression.codec=lz4", "enable.idempotence=false"]
    found = client_arguments(words, PRODUCER)
    assert found == {
        "acks": 1,
        "linger_ms": 5.0,
        "compression": "lz4",
        "enable_idempotence": False,
    }
    assert Producer("localhost:1", **found)


def test_every_setting_is_an_argument_of_the_client() -> None:
    ours = {"bootstrap", "max_block_ms", "reset", "auto_commit"}
    samples = {"check_crcs": True, "compression": "gzip", "assignors": ("range",), "acks": "all"}
    samples |= {"isolation_level": "read_committed", "enable_idempotence": True}
    samples |= {"group": "g", "group_instance_id": "i", "client_id": "c"}
    for table, make in ((ADMIN, Admin), (PRODUCER, Producer), (CONSUMER, Consumer)):
        names = {name for name, _ in table.values()} - ours
        assert make("localhost:1", **{name: samples.get(name, 5) for name in names})


@pytest.mark.parametrize("word", ["acks", "acks=2", "linger.ms=soon", "linger.sm=5"])
def test_invalid_settings_are_rejected(word: str) -> None:
    with pytest.raises(UsageError):
        client_arguments([word], PRODUCER)


def test_java_class_names_of_assignors() -> None:
    words = ["partition.assignment.strategy=org.apache.kafka.clients.consumer.RangeAssignor,sticky"]
    assert client_arguments(words, CONSUMER) == {"assignors": ("range", "sticky")}


@pytest.mark.parametrize(
    ("words", "meant"),
    [
        ([], Range()),
        (["beginning"], Range("beginning")),
        (["latest"], Range("end")),
        (["stored"], Range("stored")),
        (["5"], Range(offset=5)),
        (["-3"], Range(offset=-3)),
        (["s@1000", "e@2000"], Range(from_ms=1000, until_ms=2000)),
        (["e@2000"], Range(until_ms=2000)),
        (["s@1970-01-01T00:00:02", "e@1970-01-01T01:00:03+01:00"], Range(None, None, 2000, 3000)),
    ],
)
def test_offset_arguments_are_parsed(words: list[str], meant: Range) -> None:
    assert parse_range(words) == meant


@pytest.mark.parametrize("words", [["5", "6"], ["s@1", "end"], ["e@1", "e@2"], ["x"], ["s@x"]])
def test_invalid_offset_arguments_are_rejected(words: list[str]) -> None:
    with pytest.raises(UsageError):
        parse_range(words)


@pytest.mark.parametrize("parse", [time_ms, date_ms])
@pytest.mark.parametrize(
    ("text", "meant_ms"),
    [
        ("1769817600", 1769817600000),
        ("1769817600.25", 1769817600250),
        ("999999999", 999999999000),
        ("1701011200123", 1701011200123),  # `fromisoformat` takes this for a date in 1701.
        ("20260131", 1769817600000),
    ],
)
def test_no_timestamp_is_read_as_1970(parse, text: str, meant_ms: int) -> None:
    assert parse(text, "-o") == meant_ms


@pytest.mark.parametrize("text", ["17698176000", "1769817600000000", "9" * 5000, "99999999", "²"])
def test_numbers_of_an_unknown_unit_are_rejected(text: str) -> None:
    with pytest.raises(UsageError):
        time_ms(text, "-o")
