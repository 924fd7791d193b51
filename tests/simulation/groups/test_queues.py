"""A smoke test of the `queues` workload. See docs/internals/simulation.md for more seeds."""

from functools import cache

import pytest
from simulation.other_processes import output_of_subprocess

from minikafka.sim.cluster.cluster import ClusterOutcome
from minikafka.sim.queues.parameters import BRANCHES
from minikafka.sim.queues.scenario import run_queues

pytestmark = pytest.mark.usefixtures("quiet")

SEEDS = [*(("1", seed) for seed in range(6)), ("3", 0)]


@cache
def run(nodes: str, seed: int) -> ClusterOutcome:
    outcome = run_queues(seed, topology=nodes)
    again = f"python -m minikafka.sim --workload queues --nodes {nodes} --seed {seed} --story"
    assert outcome.violations == [], again
    return outcome


@pytest.mark.parametrize(("nodes", "seed"), SEEDS)
def test_smoke_seeds_violate_no_guarantee(nodes: str, seed: int) -> None:
    assert run(nodes, seed).acknowledged > 0


@pytest.mark.slow
def test_seeds_reach_all_branches() -> None:
    """Any change of timing changes what each seed does, so the test runs more seeds if needed."""
    missing = set(BRANCHES)
    for nodes, seed in [*SEEDS, *(("1", seed) for seed in range(6, 300))]:
        missing -= run(nodes, seed).reached.keys()
        if not missing:
            break
    assert missing == set()


def test_seed_is_reproducible_in_another_process() -> None:
    output = output_of_subprocess(["--workload", "queues", "--nodes", "3", "--seed", "0"])
    assert f"ok, digest {run('3', 0).digest:08x}" in output
