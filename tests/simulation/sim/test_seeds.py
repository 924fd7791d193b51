"""A smoke test of the simulation with a single broker.

To run more seeds, use `python -m minikafka.sim --seeds 2000`. See docs/internals/simulation.md.
"""

import sys
from functools import cache, partial

import pytest
from simulation.other_processes import output_of_subprocess

from minikafka.sim import __main__ as program
from minikafka.sim.cluster.client_history import ClientHistory
from minikafka.sim.cluster.parameters import Durability
from minikafka.sim.cluster.scenario import run_cluster
from minikafka.sim.cluster.single_broker import FAULTS, STORAGE_FAULTS
from minikafka.sim.cluster.watcher import Watcher
from minikafka.sim.scheduler import Order

SEEDS = 16

pytestmark = pytest.mark.usefixtures("quiet")

run_seed = partial(run_cluster, topology="1")
run = cache(run_seed)


@pytest.mark.slow
@pytest.mark.parametrize("durability", ["page-cache", "fsync"])
@pytest.mark.parametrize("seed", range(SEEDS))
def test_smoke_seeds_violate_no_guarantee(seed: int, durability: Durability) -> None:
    outcome = run(seed, durability=durability)
    assert outcome.violations == [], f"seed {seed}, --durability {durability}"
    assert outcome.acknowledged > 0


@pytest.mark.slow
def test_guarantees_do_not_depend_on_callback_order() -> None:
    for seed in range(6):
        outcome = run_seed(seed, order="shuffle", durability="fsync")
        assert outcome.violations == [], f"seed {seed}, --order shuffle"


def test_no_record_is_at_risk_without_faults() -> None:
    for seed in range(4):
        outcome = run_seed(seed, faults=())
        assert (outcome.violations, outcome.lost, outcome.injected) == ([], 0, {})


@pytest.mark.slow
def test_storage_faults_neither_lose_nor_restore_records() -> None:
    injected: set[str] = set()
    for seed in range(8):
        outcome = run_seed(seed, faults=STORAGE_FAULTS)
        assert outcome.violations == [], f"seed {seed}, --faults {','.join(STORAGE_FAULTS)!r}"
        injected.update(outcome.injected)
    assert injected == set(STORAGE_FAULTS)


def test_seeds_inject_every_kind_of_fault() -> None:
    injected: set[str] = set()
    for seed in range(40):
        outcome = run(seed, durability="page-cache")
        assert outcome.violations == [], f"seed {seed}"
        injected.update(outcome.injected)
        if len(injected) == len(FAULTS):
            break
    assert injected == set(FAULTS)


def test_power_failures_lose_unflushed_records_but_violate_no_guarantee() -> None:
    for seed in range(20):
        outcome = run_seed(seed, faults=("power",))
        assert outcome.violations == [], f"seed {seed}, --faults power"
        if outcome.lost:
            return
    pytest.fail("no power failure has lost a record")


@pytest.mark.slow
@pytest.mark.parametrize("order", ["hosts", "shuffle"])
def test_seed_is_reproducible(order: Order) -> None:
    first = run_seed(5, order=order, with_trace=True)
    second = run_seed(5, order=order, with_trace=True)
    other = run_seed(6, order=order)
    assert first.trace == second.trace
    assert first.digest == second.digest != other.digest


def test_seed_is_reproducible_in_another_process() -> None:
    output = output_of_subprocess(["--seed", "9", "--durability", "fsync"])
    assert f"ok, digest {run(9, durability='fsync').digest:08x}" in output


def test_failing_seed_prints_command_to_reproduce_it(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    def fail(self: ClientHistory, topic: str, found: object) -> None:
        self._findings.violate("on purpose", topic)

    monkeypatch.setattr(ClientHistory, "check_final_state", fail)
    monkeypatch.setattr(sys, "argv", ["sim", "--seed", "3", "--faults", "kill,power"])
    assert program.main() == 1
    output = capsys.readouterr().out
    assert "on purpose" in output
    assert "again: python -m minikafka.sim --seed 3 --nodes 1" in output
    assert "--faults 'kill,power'" in output


def test_what_an_only_replica_acknowledges_while_it_stops_counts_as_committed(monkeypatch) -> None:
    """The node has stopped leading by the end of the flush, so its high watermark stands still."""

    def violations(seed: int) -> list[str]:
        return run_seed(seed, durability="fsync", faults=("clean stop",)).violations

    with monkeypatch.context() as blind:
        blind.setattr(Watcher, "_inspect_former_leader", lambda *_: None)
        seed = next(each for each in (115, 100, *range(100)) if violations(each))
    assert violations(seed) == []
