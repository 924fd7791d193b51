"""Checks that `make client-faults` names each failure, and exempts only what the manual admits."""

from dataclasses import replace

import pytest
from harness.project_files import ROOT
from harness.promises import statements
from long_runs.client_faults.cells import Cell, matrix
from long_runs.client_faults.exemptions import EXEMPTIONS, Exemption, unexpected, with_remedies
from long_runs.client_faults.run import repeat_if_stalled
from long_runs.client_faults.verdict import Failure, History, Outcome, Output, Result, failures

CELLS = list(matrix())
ABORT = Cell.parse("v1/confluent-kafka/abort/Produce/unanswered")
OUTCOMES = {
    Output(0, 1): Outcome.CONFIRMED,
    Output(1, 2): Outcome.ABORTED,
    Output(1, 3): Outcome.CONFIRMED,
    Output(2, 4): Outcome.CONFIRMED,
    Output(3, 5): Outcome.CONFIRMED,
}
each_exemption = pytest.mark.parametrize("exemption", EXEMPTIONS, ids=lambda each: each.row)


def result(cell: Cell, *found: Failure) -> Result:
    return Result(cell, frozenset(found))


@pytest.mark.parametrize(
    ("third", "visible_attempts", "expected"),
    [
        (Outcome.CONFIRMED, [1, 3, 4, 5], set()),
        (Outcome.UNKNOWN, [1, 3, 4, 5], set()),
        (Outcome.COMMITTED_UNSENT, [1, 3, 4, 5], set()),
        (Outcome.CONFIRMED, [1, 4, 5], {Failure.LOST}),
        (Outcome.COMMITTED_UNSENT, [1, 4, 5], {Failure.FAILED_SEND_COMMITTED}),
        (Outcome.UNKNOWN, [1, 4, 5], {Failure.SKIPPED}),
        (Outcome.CONFIRMED, [1, 3, 3, 4, 5], {Failure.DUPLICATED}),
        (Outcome.CONFIRMED, [1, 2, 3, 4, 5], {Failure.ABORTED_VISIBLE}),
        (Outcome.CONFIRMED, [1, 2, 4, 5], {Failure.ABORTED_VISIBLE, Failure.DISPLACED}),
        (Outcome.CONFIRMED, [1, 2, 3, 5], {Failure.ABORTED_VISIBLE, Failure.LOST}),
    ],
)
def test_failures_of_the_outputs(
    third: Outcome, visible_attempts: list[int], expected: set[Failure]
) -> None:
    history = History(OUTCOMES | {Output(1, 3): third}, has_finished=True)
    outputs = {each.attempt: each for each in OUTCOMES}
    assert set(failures(ABORT, history, [outputs[each] for each in visible_attempts])) == expected


def test_an_unfinished_application_can_have_other_failures_too() -> None:
    history = History({Output(0, 1): Outcome.CONFIRMED}, has_seen_wrong_offset=True)
    expected = {Failure.STALLED, Failure.LOST, Failure.WRONG_OFFSET}
    assert set(failures(ABORT, history, [])) == expected


def test_every_cell_has_its_own_name() -> None:
    cells = list(with_remedies(CELLS))
    assert [Cell.parse(str(cell)) for cell in cells] == cells
    assert len(set(cells)) == len(cells)


@each_exemption
def test_exemption_names_one_row_of_the_guarantees(exemption: Exemption) -> None:
    page = (ROOT / "docs/reference/guarantees.md").read_text(encoding="utf-8")
    rows = [each for each in statements(page, "When records can be lost or skipped") if each.is_row]
    assert sum(row.name.startswith(exemption.row) for row in rows) == 1


@each_exemption
def test_exemption_covers_its_failures_but_not_with_its_remedy(exemption: Exemption) -> None:
    cells = [cell for cell in CELLS if exemption.applies_to(cell)]
    assert cells
    for cell in cells:
        assert not unexpected(result(cell, *exemption.failures))
        if exemption.remedy:
            assert (remedied := replace(cell, remedy=exemption.remedy)) in with_remedies([cell])
            assert not exemption.applies_to(remedied)


def test_other_failures_of_an_exempt_cell_are_unexpected() -> None:
    cell = Cell.parse("v2/aiokafka/commit/none/too-large")
    assert unexpected(result(cell, *Failure)) == set(Failure) - {Failure.FAILED_SEND_COMMITTED}


def test_no_transaction_may_lose_a_confirmed_output() -> None:
    """That is the result if the broker takes a batch for the duplicate of an aborted one."""
    never = {Failure.LOST, Failure.SKIPPED, Failure.HANGING, Failure.STALLED}
    for cell in CELLS:
        if cell.loop.is_transactional:
            assert unexpected(result(cell, *Failure)) >= never, cell


def test_a_late_duplicate_may_not_fail_the_next_send() -> None:
    cell = Cell.parse("v2/aiokafka/commit/Produce/late-after")
    assert unexpected(result(cell, *Failure)) == set(Failure)


def test_version_2_of_the_protocol_has_no_exemption() -> None:
    for cell in CELLS:
        if cell.protocol_version == 2:
            assert unexpected(result(cell, *Failure)) == set(Failure), cell


@pytest.mark.parametrize(
    ("first", "second", "expected"),
    [
        ([Failure.LOST], [Failure.STALLED], {Failure.LOST}),
        ([Failure.STALLED], [], set()),
        ([Failure.STALLED], [Failure.STALLED], {Failure.STALLED}),
        ([Failure.STALLED], [Failure.LOST], {Failure.LOST}),
        ([Failure.STALLED, Failure.LOST], [], {Failure.LOST}),
    ],
)
async def test_a_repetition_excuses_only_a_stall(
    first: list[Failure], second: list[Failure], expected: set[Failure]
) -> None:
    async def run(cell: Cell) -> Result:
        return result(cell, *second)

    assert (await repeat_if_stalled(result(ABORT, *first), run)).failures == expected
