"""The seeded operator finds commands and advice that destroy acknowledged records."""

import pytest
from mutants.mutant import Mutant
from simulation.tools.seeded_operator import LOST, run_operator

from minikafka.operations import listings, reassignments, unclean_elections

pytestmark = pytest.mark.usefixtures("quiet")


def cancel_before_every_new_plan(patch):
    async def all_moves(survey, moves):
        return moves

    patch.setattr(reassignments, "_expendable", all_moves)


def trust_the_list_while_a_coordinator_moves(patch):
    list_once = listings._list_once

    async def report_only_missing_leaders(*arguments):
        listed, unlisted = await list_once(*arguments)
        return listed, {number: leader for number, leader in unlisted.items() if leader < 0}

    patch.setattr(listings, "_list_once", report_only_missing_leaders)


def take_a_failed_replica_for_an_empty_one(patch):
    patch.setattr(unclean_elections, "failed_replicas", lambda _: {})


CASES = [
    (cancel_before_every_new_plan, ["plan", "retire", "midway", "unclean"], 6),
    (trust_the_list_while_a_coordinator_moves, ["transactions", "handover"], 0),
    (take_a_failed_replica_for_an_empty_one, ["give up", "failed copy"], 1),
]
"""Each bug, the parts that its search uses, and a seed that has found it."""


@pytest.mark.weekly
@pytest.mark.parametrize(("plant", "parts", "first"), CASES, ids=[c[0].__name__ for c in CASES])
def test_planted_bug_loses_records(plant, parts, first):
    """A change of timing only makes this slower, because the search continues with later seeds."""
    found = Mutant(plant, lambda seed, **_: run_operator(seed, parts), (LOST,)).find(first)
    assert found is not None
    assert run_operator(first + found[0] - 1, parts).violations == [], "it fails without the bug"
