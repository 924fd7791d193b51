"""The `rights` workload finds a planted bug in authorization."""

import pytest
from mutants.mutant import Mutant

from minikafka.server.replication.fetch.fetched_partitions import FetchedPartitions
from minikafka.sim.rights.checker import NO_UNAUTHORIZED_ACCESS
from minikafka.sim.rights.scenario import run_rights


@pytest.mark.usefixtures("quiet")
def test_simulation_finds_fetch_session_with_stale_permissions():
    def plant(patch):
        patch.setattr(FetchedPartitions, "resolve_again", lambda self: None)

    assert Mutant(plant, run_rights, (NO_UNAUTHORIZED_ACCESS,)).find() is not None
