"""Tests the labels and the glossary of the console's scenes."""

from minikafka.console.what_if.clients import TrackedRecord
from minikafka.console.what_if.glossary import new_terms
from minikafka.console.what_if.labels import uncommitted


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
