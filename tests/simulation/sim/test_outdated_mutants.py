"""A planted bug that crashes is reported as outdated, although its scenario fails as expected."""

import pytest
from harness.brokers.replicated import run_scenario
from mutants.mutant import OUTDATED, rejecting_crashes
from scenarios.replication.replication_scenarios import append_wakes_waiting_follower_fetches

from minikafka.server.replication.follower.fetch_session_handler import FetchSessionHandler
from minikafka.server.replication.leader.follower_state import Follower

pytestmark = pytest.mark.usefixtures("quiet")


@pytest.mark.parametrize(
    ("owner", "name"),
    [(Follower, "update_fetch_state"), (FetchSessionHandler, "__init__")],
    ids=["in a request handler", "in a task"],
)
def test_a_bug_with_an_outdated_signature_does_not_count_as_found(monkeypatch, owner, name):
    monkeypatch.setattr(owner, name, lambda: None)
    with (
        pytest.raises(AssertionError, match=OUTDATED),
        rejecting_crashes(),
        pytest.raises(AssertionError),
    ):
        run_scenario(append_wakes_waiting_follower_fetches, 0)
