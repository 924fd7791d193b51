"""No record is lost when nodes are killed under load, and the checker finds planted errors."""

from collections.abc import Callable
from pathlib import Path

import pytest
from harness.brokers.cluster import RunningCluster
from long_runs.cluster_kills.faults import KILLS
from long_runs.cluster_kills.run import run
from long_runs.cluster_kills.verdict import Ledger, Verdict

COUNT = 1000


@pytest.mark.slow
def test_no_record_is_lost_when_nodes_are_killed(tmp_path: Path) -> None:
    """This is the short version of `make cluster-kills`."""
    said: list[str] = []
    with RunningCluster(tmp_path, first_id=1) as cluster:
        verdict, results = run(cluster, KILLS, rate=300, records=3000, say=said.append)
    assert len(results) == len(KILLS)
    assert verdict.clean, "\n".join((str(verdict), *said))


def verdict(change: Callable[[list[int]], None]) -> Verdict:
    """Check the records of two writers, after applying `change` to the second writer's records."""
    whole, changed = list(range(COUNT)), list(range(COUNT))
    change(changed)
    ledger = Ledger()
    for number in whole:
        ledger.take("sdk", 0, number)
    for number in changed:
        ledger.take("confluent", 0, number)
    return ledger.verify({("sdk", 0): COUNT, ("confluent", 0): COUNT})


def test_unchanged_records_pass_the_check() -> None:
    found = verdict(lambda numbers: None)
    assert found.clean
    assert found.records == 2 * COUNT


@pytest.mark.parametrize("position", [0, 500, COUNT - 1])
def test_removed_record_is_counted_as_lost(position: int) -> None:
    found = verdict(lambda numbers: numbers.remove(position))
    assert (found.lost, found.duplicated, found.out_of_order, found.unknown) == (1, 0, 0, 0)
    assert not found.clean


@pytest.mark.parametrize("position", [0, 500, COUNT - 1])
def test_repeated_record_is_counted_as_duplicate(position: int) -> None:
    found = verdict(lambda numbers: numbers.insert(position, position))
    assert (found.lost, found.duplicated, found.out_of_order, found.unknown) == (0, 1, 0, 0)
    assert not found.clean


def test_swapped_records_are_counted_as_out_of_order() -> None:
    def swap(numbers: list[int]) -> None:
        numbers[500], numbers[501] = numbers[501], numbers[500]

    found = verdict(swap)
    assert (found.lost, found.duplicated, found.out_of_order, found.unknown) == (0, 0, 1, 0)
    assert not found.clean


def test_unacknowledged_record_is_counted_as_unknown() -> None:
    found = verdict(lambda numbers: numbers.append(COUNT))
    assert found.unknown == 1
    assert not found.clean


def test_empty_partition_counts_all_records_as_lost() -> None:
    found = verdict(lambda numbers: numbers.clear())
    assert found.lost == COUNT
