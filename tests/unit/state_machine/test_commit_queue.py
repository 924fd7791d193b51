"""Tests that `CommitQueue` releases exactly the committed entries, in order."""

import pytest

from minikafka.server.state_machine.commit_queue import CommitQueue


@pytest.fixture
def queue() -> CommitQueue[str]:
    made: CommitQueue[str] = CommitQueue()
    for end_offset, entry in ((3, "a"), (3, "b"), (5, "c")):
        made.add(end_offset, entry)
    return made


def test_committed_entries_are_returned_in_order(queue: CommitQueue[str]) -> None:
    assert queue.take_committed(2) == []
    assert queue.take_committed(4) == ["a", "b"]
    assert len(queue) == 1
    assert queue.take_committed(5) == ["c"]
    assert not queue


def test_decreasing_offset_is_rejected(queue: CommitQueue[str]) -> None:
    with pytest.raises(AssertionError):
        queue.add(4, "d")


def test_oldest_entry_can_be_removed_before_its_commit(queue: CommitQueue[str]) -> None:
    assert queue.first == "a"
    assert queue.take() == "a"
    assert queue.first == "b"
    assert queue.take_all() == ["b", "c"]
    assert not queue
