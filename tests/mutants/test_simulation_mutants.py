"""Tests the simulation's checkers by requiring that they find planted bugs.

Bugs that need many seeds are searched for only by `python -m long_runs.find_mutants`.
"""

import pytest
from long_runs.find_mutants import MUTANTS

pytestmark = pytest.mark.usefixtures("quiet")

FOUND_SOON = (
    *(name for name in MUTANTS if name.startswith("broker: ")),
    "cluster: half is a majority",
    "cluster: metadata acknowledged before the fsync",
    "cluster: acknowledged before the high watermark",
    "cluster: high watermark without the slowest",
    "cluster: loaded again after a refused write",
    "transactions: late v2 EndTxn ends the next transaction",
    "transactions: InitProducerId keeps the epoch",
    "transactions: InitProducerId aborts before it checks the epoch",
    "transactions: aborts written as commits",
    "transactions: timeouts 400 ms late",
    "transactions: v1 writes not verified",
    "transactions: open transactions count as stable",
    "transactions: aborted offsets take effect",
    "transactions: pending offsets not loaded",
    "transactions: partition assigned before it is revoked",
    "transactions: a handler raises",
    "transactions: __consumer_offsets gets more partitions",
    "transactions: __transaction_state gets more partitions",
    "queues: archived one delivery early",
    "queues: delivered once too often",
    "queues: all locks end with the first",
    "queues: an update replaces the batches",
    "queues: added partitions begin at their end",
    "queues: latest applied at each load",
    "queues: state beyond the log's end kept",
    "queues: aborted records delivered",
    "queues: lone markers delivered",
    "queues: no dead letter at the delivery limit",
    "queues: dead letters not resumed by the next leader",
    "queues: dead letters not retried",
    "queues: only the first batch of dead letters written",
    "queues: refused dead letters not logged",
    "queues: dead letter does not wait for its topic",
    "queues: dead letter copies another record",
    "queues: the SDK's commit does not wait",
    "queues: task assigned before it is revoked",
    "queues: standby beside its active task",
    "queues: a standby too few",
)


@pytest.mark.weekly
@pytest.mark.parametrize("name", FOUND_SOON)
def test_planted_bug_is_found(name: str) -> None:
    assert MUTANTS[name].find() is not None


@pytest.mark.parametrize("name", [name for name in MUTANTS if name not in FOUND_SOON])
def test_slow_mutants_still_apply_to_the_code(name: str, monkeypatch: pytest.MonkeyPatch) -> None:
    MUTANTS[name].plant(monkeypatch)  # This raises if the patched attribute has been renamed.
