"""Compares the codec with messages that the serializers of Kafka 4.3 and 4.4 encoded."""

from pathlib import Path

import pytest

from minikafka.protocol.__main__ import read_vectors
from minikafka.protocol.catalogue import message_classes
from minikafka.protocol.vectors import check

ROOT = Path(__file__).parents[2]
OWN = sorted((Path(__file__).parent / "vectors").glob("kafka-*.jsonl.gz"))
ALL = ROOT.parent / "shared" / "protocol" / "vectors-dev.jsonl.gz"


def failures(file: Path) -> tuple[int, list[str]]:
    classes = message_classes()
    count, found = 0, []
    for number, vector in read_vectors(str(file)):
        count += 1
        difference = check(vector, classes)
        if difference:
            found.append(f"line {number}, {vector['name']} v{vector['version']}: {difference}")
    return count, found


@pytest.mark.parametrize("file", OWN, ids=lambda file: file.name)
def test_the_projects_own_vectors_pass(file: Path) -> None:
    assert failures(file)[1] == []


def test_the_projects_own_vectors_hold_the_newest_version_of_every_schema() -> None:
    held = {(each["name"], each["version"]) for file in OWN for _, each in read_vectors(str(file))}
    assert {(name, cls.versions[1]) for name, cls in message_classes().items()} - held == set()


@pytest.mark.skipif(not ALL.exists(), reason=f"{ALL} is not here")
def test_all_vectors_pass() -> None:
    count, found = failures(ALL)
    assert found == []
    assert count > 4000
