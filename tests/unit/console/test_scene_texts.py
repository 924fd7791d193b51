"""Tests the labels, the texts and the requirements of the console's scenes."""

import pytest

from minikafka.console.what_if.clients import TrackedRecord
from minikafka.console.what_if.glossary import new_terms
from minikafka.console.what_if.labels import uncommitted
from minikafka.console.what_if.scenes import SCENES
from minikafka.console.what_if.script import why_elected
from minikafka_client import PartitionInfo


def test_records_beyond_the_high_watermark_are_labelled_in_log_order():
    sent = [
        TrackedRecord("A", "all", "waiting"),
        TrackedRecord("B", 1, "lost", 1),
        TrackedRecord("X", "all", "refused"),
        TrackedRecord("C", 1, "acknowledged", 1),
        TrackedRecord("D", "all", "waiting"),
    ]
    assert uncommitted(sent, {0: "A"}, 1) == {1: "C", 2: "D"}


def test_committing_an_offset_is_not_explained_as_replication():
    def names(text: str) -> set[str]:
        return {term.name for term in new_terms(text, set())} & {"Committed", "Committed offset"}

    assert names("It commits its offset. It committed offset 3.") == {"Committed offset"}
    assert names("The record is committed.") == {"Committed"}


def test_the_order_of_the_replicas_explains_an_election_only_if_it_fits():
    first = PartitionInfo(0, 4, 1, (3, 4, 1), (1, 4), ())
    assert "first in the list of replicas (3, 4, 1)" in why_elected(first)
    assert "first" not in why_elected(first._replace(leader=1))


@pytest.mark.parametrize(
    ("racks", "is_suitable"),
    [
        ("abca", True),
        ("abcabc", True),
        ("abcdd", True),
        ("abc", False),
        ("abcd", False),
        ("aabc", False),
        ("abab", False),
        ("abc--", False),
        ("----", False),
    ],
)
def test_the_rack_scene_needs_a_shared_rack_that_the_quorum_can_lose(racks, is_suitable):
    by_node = {node: None if rack == "-" else rack for node, rack in enumerate(racks, 1)}
    assert (SCENES["rack-fails"].missing(by_node, [1, 2, 3]) is None) == is_suitable
