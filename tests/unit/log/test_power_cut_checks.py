"""The checks of `make power-cuts` notice each kind of loss, and accept what is in doubt."""

from collections.abc import Callable

import pytest
from long_runs.power_cuts.checks import Log, Observation, find_faults, settle
from long_runs.power_cuts.ledger import Ledger, Partition
from long_runs.power_cuts.observation import is_rightful_stray
from long_runs.power_cuts.topics import LONG, PURGED, TRIMMED

BRIEF = Partition("brief-a")
EVENTS = [
    ["stored", *LONG, 0, "a"],
    ["stored", *LONG, 1, "b"],
    ["stored", *PURGED[0], 9, "c"],
    ["trimming", 5],
    ["trimmed", 5],
    ["trimming", 7],
    ["changing", "the committed offset", "1"],
    ["changed", "the committed offset", "1"],
    ["changing", "the committed offset", "2"],
    ["changing", "the topic brief-a", "20"],
    ["changed", "the topic brief-a", "20"],
    ["stored", *BRIEF, 0, "20"],
    ["committing", 1],
    ["committed", 1],
    ["committing", 3],
]


def records_of(transaction: int) -> list[str]:
    return [f"{transaction}.{index}" for index in range(4)]


@pytest.fixture
def ledger() -> Ledger:
    ledger = Ledger()
    for event in EVENTS:
        ledger.apply(event)
    return ledger


def only_acknowledged() -> Observation:
    logs = {
        LONG: Log(0, 2, {0: "a", 1: "b"}),
        PURGED[0]: Log(10, 10, {}),
        TRIMMED: Log(5, 8, {}),
        BRIEF: Log(0, 1, {0: "20"}),
    }
    registers = {"the committed offset": "1", "the topic brief-a": "20"}
    return Observation(logs, registers, records_of(1), 1)


def with_unanswered_changes() -> Observation:
    seen = only_acknowledged()
    seen.logs |= {LONG: Log(0, 3, {0: "a", 1: "b", 2: "z"}), TRIMMED: Log(7, 8, {})}
    seen.registers["the committed offset"] = "2"
    seen.committed_names += records_of(3)
    seen.transactional_offset = 3
    return seen


FAULTS: dict[str, Callable[[Observation], object]] = {
    "long-0 continues at offset 1": lambda seen: seen.logs.update({LONG: Log(0, 1, {0: "a"})}),
    "purged-0 continues at offset 0": lambda seen: seen.logs.update({PURGED[0]: Log(0, 0, {})}),
    "lacks 1 acknowledged": lambda seen: seen.logs[LONG].names.pop(0),
    "has used offset 1": lambda seen: seen.logs[LONG].names.update({1: "z"}),
    "twice": lambda seen: seen.logs[LONG].names.update({2: "b"}),
    "before offset 1": lambda seen: seen.logs.update({LONG: Log(1, 2, {1: "b"})}),
    "before offset 8": lambda seen: seen.logs.update({TRIMMED: Log(8, 8, {})}),
    "deleted up to 5": lambda seen: seen.logs.update({TRIMMED: Log(4, 8, {})}),
    "offset is None": lambda seen: seen.registers.pop("the committed offset"),
    "first record": lambda seen: seen.logs[BRIEF].names.clear(),
    "deleted topic": lambda seen: seen.logs[BRIEF].names.update({1: "10"}),
    "[1] are lost": lambda seen: seen.committed_names.clear(),
    "never committed": lambda seen: seen.committed_names.extend(records_of(2)),
    "too few": lambda seen: seen.committed_names.pop(),
    "its group is at 3": lambda seen: setattr(seen, "transactional_offset", 3),
}


@pytest.mark.parametrize("phrase", FAULTS)
def test_each_loss_is_a_fault(ledger: Ledger, phrase: str) -> None:
    seen = only_acknowledged()
    FAULTS[phrase](seen)
    assert any(phrase in fault for fault in find_faults(ledger, seen))


def test_an_offset_that_was_acknowledged_twice_is_a_fault_after_retention(ledger: Ledger) -> None:
    ledger.apply(["stored", *PURGED[0], 9, "z"])
    (fault,) = find_faults(ledger, only_acknowledged())
    assert "has used offset 9" in fault


@pytest.mark.parametrize(
    ("first", "other"),
    [(only_acknowledged, with_unanswered_changes), (with_unanswered_changes, only_acknowledged)],
)
def test_an_unanswered_change_may_go_either_way_but_only_once(
    ledger: Ledger, first: Callable[[], Observation], other: Callable[[], Observation]
) -> None:
    assert not list(find_faults(ledger, first()))
    settle(ledger, first())
    assert not list(find_faults(ledger, first()))
    faults = " ".join(find_faults(ledger, other()))
    assert "the committed offset" in faults
    assert "transactions [3]" in faults


@pytest.mark.parametrize(
    ("topic", "reason", "is_rightful"),
    [
        ("brief-a", "the cluster metadata does not assign its partition to this broker", True),
        ("brief-a", "it has no valid topic id, and may have had records", False),
        ("long", "the cluster metadata does not assign its partition to this broker", False),
        ("long", "its partition's current log is in another log directory", True),
    ],
)
def test_an_empty_stray_log_is_accepted_only_after_a_deletion_or_a_move(
    topic, reason, is_rightful, tmp_path
):
    stray = tmp_path / f"{topic}-0.{'0' * 32}-stray"
    stray.mkdir()
    (stray / "partition.metadata").touch()
    output = f"WARN {stray}: marked this directory as stray, because {reason}"
    assert is_rightful_stray(stray, output) == is_rightful


def test_saved_copies_are_accepted_only_without_their_log(tmp_path):
    stray = tmp_path / f"long-0.{'0' * 32}-stray"
    stray.mkdir()
    for name in ("partition.metadata", "36.1.cut"):
        (stray / name).write_text("data")
    assert is_rightful_stray(stray, "")
    (stray / "0.log").write_text("data")
    assert not is_rightful_stray(stray, "")
