"""Compares the codec with messages that the serializers of Kafka 4.3 and 4.4 encoded."""

from pathlib import Path

import pytest
from conformance.recordings import VECTORS

from minikafka.protocol.__main__ import read_vectors
from minikafka.protocol.catalogue import message_classes
from minikafka.protocol.vectors import check

COUNTS = {"kafka-4.3-all.jsonl.gz": 4598, "kafka-4.3.jsonl.gz": 375, "kafka-4.4.jsonl.gz": 64}


def failures(file: Path) -> tuple[int, list[str]]:
    classes = message_classes()
    count, found = 0, []
    for number, vector in read_vectors(str(file)):
        count += 1
        difference = check(vector, classes)
        if difference:
            found.append(f"line {number}, {vector['name']} v{vector['version']}: {difference}")
    return count, found


@pytest.mark.parametrize("name", COUNTS)
def test_vectors_pass(name: str) -> None:
    assert failures(VECTORS / name) == (COUNTS[name], [])


def test_vectors_hold_the_newest_version_of_every_schema() -> None:
    vectors = (each for name in COUNTS for _, each in read_vectors(str(VECTORS / name)))
    held = {(each["name"], each["version"]) for each in vectors}
    assert {(name, cls.versions[1]) for name, cls in message_classes().items()} - held == set()
