"""A smoke test of the `transactions` workload. See docs/internals/simulation.md for longer runs."""

from functools import cache

import pytest
from simulation.other_processes import output_of_subprocess

from minikafka.sim.cluster.cluster import ClusterOutcome
from minikafka.sim.transactions.parameters import BRANCHES
from minikafka.sim.transactions.scenario import run_transactions

pytestmark = pytest.mark.usefixtures("quiet")

SEEDS = [*(("1", seed) for seed in range(16)), *(("3", seed) for seed in range(16, 22))]


@cache
def run(nodes: str, seed: int) -> ClusterOutcome:
    outcome = run_transactions(seed, topology=nodes)
    again = f"python -m minikafka.sim --workload transactions --nodes {nodes} --seed {seed} --story"
    assert outcome.violations == [], again
    return outcome


@pytest.mark.slow
@pytest.mark.parametrize(("nodes", "seed"), SEEDS)
def test_smoke_seeds_violate_no_guarantee(nodes: str, seed: int) -> None:
    assert run(nodes, seed).acknowledged > 0


@pytest.mark.slow
def test_seeds_reach_all_branches() -> None:
    """Any change of timing changes what each seed does, so the test runs more seeds if needed."""
    missing = set(BRANCHES)
    for nodes, seed in [*SEEDS, *(("1", seed) for seed in range(100, 400))]:
        missing -= run(nodes, seed).reached.keys()
        if not missing:
            break
    assert missing == set()


@pytest.mark.slow
def test_seed_is_reproducible_in_another_process() -> None:
    output = output_of_subprocess(["--workload", "transactions", "--nodes", "3", "--seed", "16"])
    assert f"ok, digest {run('3', 16).digest:08x}" in output
