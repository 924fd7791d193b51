"""The comparison of fetches with and without an implicit session finds planted bugs."""

import pytest
from simulation.replication.test_implicit_fetch_sessions import compare_responses

from minikafka.channel.errors import ConnectionLost
from minikafka.server.replication.fetch import implicit_session
from minikafka.server.replication.fetch.implicit_session import ImplicitSession
from minikafka.server.replication.purgatory import Purgatory


def _without_term(position):
    terms_of = implicit_session.terms_of
    return lambda params: terms_of(params)[:position] + terms_of(params)[position + 1 :]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("owner", "name", "bug"),
    [
        pytest.param(implicit_session, "terms_of", _without_term(1), id="isolation level"),
        pytest.param(implicit_session, "terms_of", _without_term(2), id="ACLs"),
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
