"""A smoke test of the simulation with clusters.

Any change of timing changes the run that a seed produces, so a seed cannot pin a fixed bug. Such
bugs are pinned by unit tests, by mutants and in test_cluster_regressions.py. To run more seeds, use
`python -m minikafka.sim --nodes any --minutes 30`. See docs/simulation.md.
"""

import sys
from functools import cache

import pytest
from simulation.other_processes import output_of_subprocess

from minikafka.sim import __main__ as program
from minikafka.sim.cluster.client_history import ClientHistory
from minikafka.sim.cluster.cluster import ClusterOutcome
from minikafka.sim.cluster.findings import BRANCHES
from minikafka.sim.cluster.scenario import run_cluster

SEEDS = 24

RARE = {
    "a deposed leader did not know yet",
    "controller deposed with decisions pending",
    "controller failed over while a topic was created",
    "coordinator loading",
    "eligible leader replica elected",
    "follower began behind the log's start",
    "metadata snapshot installed",
    "offset not available",
    "reassignment cancelled",
    "records deleted",
    "torn log cut at the start",
}
"""Branches that want for more seeds than CI has: `--minutes 60 --all-branches` insists on them."""

pytestmark = pytest.mark.usefixtures("quiet")


@cache
def run(topology: str, seed: int) -> ClusterOutcome:
    return run_cluster(seed, topology=None if topology == "any" else topology, light=True)


@pytest.mark.parametrize("seed", range(SEEDS))
def test_promises_hold_whatever_becomes_of_a_cluster(seed: int) -> None:
    outcome = run("any", seed)
    assert outcome.violations == [], f"python -m minikafka.sim --nodes any --light --seed {seed}"
    assert outcome.acknowledged > 0


def test_what_matters_has_happened() -> None:
    """A promise that nothing has tried is not kept, it was only given."""
    missing = set(BRANCHES) - RARE
    # Any change of timing changes what a seed does, so this takes more seeds if it must.
    for seed in range(5 * SEEDS):
        missing -= run("any", seed).reached.keys()
        if not missing:
            break
    assert missing == set()


def test_a_cluster_repeats_itself_in_another_process() -> None:
    """The digest covers every event of the trace."""
    output = output_of_subprocess(["--nodes", "3", "--seed", "18", "--light"])
    assert f"ok, digest {run('3', 18).digest:08x}" in output
    assert run("3", 18).digest != run("3", 26).digest


def test_a_failing_cluster_says_how_to_run_it_again_with_fewer_faults(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    def judge(self: ClientHistory, topic: str, found: object) -> None:
        self._findings.violate("on purpose", topic)

    monkeypatch.setattr(ClientHistory, "check_final_state", judge)
    monkeypatch.setattr(
        sys, "argv", ["sim", "--nodes", "3", "--seed", "18", "--light", "--shrink", "--story"]
    )
    assert program.main() == 1
    output = capsys.readouterr().out
    assert "leads the quorum in epoch 1" in output
    assert "on purpose: events" in output
    assert "again: python -m minikafka.sim --seed 18 --nodes 3 --order hosts --light" in output
    assert (
        "smaller: python -m minikafka.sim --seed 18 --nodes 3 --order hosts --light --keep ''"
        in output
    )
