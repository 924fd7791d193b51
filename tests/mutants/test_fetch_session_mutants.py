"""Planted bugs in fetch sessions.

The comparison of fetches with and without an implicit session finds some, and the scenarios find a
session that skips a partition with new records.
"""

import pytest
from harness.brokers.replicated import run_scenario
from scenarios.replication import session_scenarios, throttle_scenarios
from simulation.replication.test_implicit_fetch_sessions import compare_responses

from minikafka.channel.errors import ConnectionLost
from minikafka.server.log.reading.pending_read import PendingRead
from minikafka.server.replication.fetch import implicit_session
from minikafka.server.replication.fetch.fetched_partitions import FetchedPartitions
from minikafka.server.replication.fetch.implicit_session import ImplicitSession
from minikafka.server.replication.fetch.outcomes import NoRecords
from minikafka.server.replication.purgatory import Purgatory


def _without_term(position):
    terms_of = implicit_session.terms_of
    return lambda params: terms_of(params)[:position] + terms_of(params)[position + 1 :]


@pytest.mark.weekly
@pytest.mark.parametrize(
    ("owner", "name", "bug"),
    [
        pytest.param(implicit_session, "terms_of", _without_term(1), id="isolation level"),
        pytest.param(implicit_session, "terms_of", _without_term(3), id="ACLs"),
        pytest.param(Purgatory, "changed", lambda *_: None, id="leaders and deletions"),
        pytest.param(ImplicitSession, "take_back", lambda *_: None, id="quotas"),
        pytest.param(ImplicitSession, "changed", lambda *_: None, id="appends"),
        pytest.param(ImplicitSession, "to_read", lambda it, _: [*it.dirty.values()], id="order"),
    ],
)
def test_planted_bug_is_found(monkeypatch, owner, name, bug):
    monkeypatch.setattr(owner, name, bug)
    # The client drops its connection if it cannot decode a response.
    with pytest.raises((AssertionError, ConnectionLost), match=r"responses differ|FETCH: Fetch"):
        [compare_responses(16, seed) for seed in range(5)]


@pytest.mark.parametrize(
    ("is_mistaken", "scenario", "message"),
    [
        pytest.param(
            lambda outcome: outcome is NoRecords.NO_BATCH_FITS,
            session_scenarios.records_that_did_not_fit_come_in_the_next_response,
            session_scenarios.SKIPPED,
            id="full response",
        ),
        pytest.param(
            lambda outcome: isinstance(outcome, PendingRead),
            session_scenarios.cold_records_come_when_they_are_loaded,
            session_scenarios.SKIPPED,
            id="cold data",
        ),
        pytest.param(
            lambda outcome: outcome is NoRecords.THROTTLED,
            throttle_scenarios.removing_a_throttle_takes_effect_immediately,
            None,
            id="throttled follower",
        ),
    ],
)
def test_session_that_skips_a_partition_is_found(monkeypatch, is_mistaken, scenario, message):
    settle = FetchedPartitions.settle

    def settle_as_caught_up(self, fetch, outcome):
        settle(self, fetch, NoRecords.CAUGHT_UP if is_mistaken(outcome) else outcome)

    monkeypatch.setattr(FetchedPartitions, "settle", settle_as_caught_up)
    with pytest.raises(AssertionError, match=message):
        run_scenario(scenario, 7, replica_fetch_max_bytes="6000")
