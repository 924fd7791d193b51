"""A few random programs of each kind keep the SDK's promises. `make search` replaces the seeds."""

import pytest
from property.sdk_programs.kinds import KINDS, draw_features, run_program
from property.sdk_programs.program import BrokenPromise

from minikafka.server.replication.leader.follower_fetches import FollowerFetches
from minikafka_client import Consumer, TransactionHandle
from minikafka_client.consumer.leases import Leases
from minikafka_client.consumer.staged_offsets import StagedOffsets
from minikafka_client.consumer.subscription_state import SubscriptionState
from minikafka_client.coordinator import Coordinator
from minikafka_client.producer.transaction_owners import TransactionOwners

pytestmark = pytest.mark.usefixtures("quiet")


@pytest.mark.parametrize("seed", [0, pytest.param(1, marks=pytest.mark.slow)])
@pytest.mark.parametrize("kind", KINDS)
def test_a_random_program(kind, seed):
    run_program(kind, seed, draw_features(kind, seed))


@pytest.mark.slow
@pytest.mark.parametrize("seed", [2])
@pytest.mark.parametrize("kind", KINDS)
def test_a_random_program_with_failovers(kind, seed):
    run_program(kind, seed, draw_features(kind, seed) | {"faults", "replicas"})


@pytest.mark.parametrize("seed", [0])
@pytest.mark.parametrize(
    ("kind", "features"),
    [
        ("consumer", "workers returns"),
        ("consumer", "cancel quiet slow"),
        ("transactions", "workers explicit oversize timeout"),
        ("transactions", "workers gather fail"),
        ("producer", "unhooked oversize small timeout close"),
        ("transactions", "leftovers workers fail"),
        ("pipeline", "recreate blocked"),
        ("pipeline", "restart"),
        ("pipeline", "tasks fail"),
        ("transactions", "tasks pool watchdog workers fail"),
    ],
)
def test_a_program_with_features_that_interact(kind, features, seed):
    run_program(kind, seed, set(features.split()))


@pytest.mark.slow
def test_a_rebalance_that_interrupts_a_reset_to_the_start_skips_no_record():
    features = "aborted blocked eager faults give_back grow latest retention"
    run_program("pipeline", 70569153, set(features.split()))


@pytest.mark.slow
def test_a_member_does_not_commit_for_a_recreated_topic_that_another_one_owns():
    features = "churn give_back grow kip848 recreate restart retention slow tasks timeout workers"
    run_program("pipeline", 292425711, set(features.split()))


@pytest.mark.slow
def test_a_coordinator_that_missed_a_deletion_drops_the_offsets_when_it_catches_up():
    features = "aborted blocked eager fail faults recreate replicas restart retention small"
    run_program("pipeline", 367726677, {*features.split(), "timeout", "workers"})


@pytest.mark.parametrize(
    ("kind", "bug"),
    [
        ("consumer", (Leases, "give_back", Leases.finish)),
        ("pipeline", (Consumer, "seek_to_committed", lambda _: None)),
    ],
)
def test_a_planted_bug_that_skips_failed_records_is_found(kind, bug, monkeypatch):
    monkeypatch.setattr(*bug)
    with pytest.raises(BrokenPromise):
        run_program(kind, 0, {"fail"})


@pytest.mark.parametrize(
    ("kind", "features"),
    [("transactions", "tasks fail"), ("transactions", "pool workers"), ("pipeline", "tasks fail")],
)
def test_a_planted_handle_that_writes_to_the_open_transaction_is_found(kind, features, monkeypatch):
    def run_until_broken():  # A task must outlive its transaction.
        for seed in range(10):
            run_program(kind, seed, set(features.split()))

    def latest(handle):
        return handle._pipeline.require_transactions().owners.latest

    planted = property(latest, lambda *_: None)
    monkeypatch.setattr(TransactionHandle, "_transaction", planted, raising=False)
    with pytest.raises(BrokenPromise):
        run_until_broken()


def test_a_planted_producer_that_takes_a_leftover_tasks_records_is_found(monkeypatch):
    monkeypatch.setattr(TransactionOwners, "for_sending", lambda owners, _: owners.latest)
    with pytest.raises(BrokenPromise):
        run_program("transactions", 0, {"leftovers", "workers", "fail"})


@pytest.mark.parametrize(
    "features", ["isolated unused", pytest.param("isolated", marks=pytest.mark.slow)]
)
def test_a_consumer_that_stays_with_an_isolated_coordinator_is_found(features, monkeypatch):
    def run_until_broken():  # The broker's timing decides which seeds find the bug.
        for seed in range(20):
            tried.append(seed)
            run_program("pipeline", seed, set(features.split()))

    async def trust_starts(*_, **__):  # The confirmation would also prevent the repetition.
        pass

    tried = []
    monkeypatch.setattr(FollowerFetches, "may_be_replaced", lambda *_: False)  # As in Kafka.
    monkeypatch.setattr(StagedOffsets, "confirm_starts", trust_starts)
    with monkeypatch.context() as planted:
        planted.setattr(Coordinator, "follow", lambda *_: None)
        with pytest.raises(BrokenPromise, match="copied twice"):
            run_until_broken()
    run_program("pipeline", tried[-1], set(features.split()))


@pytest.mark.slow
@pytest.mark.parametrize("features", ["offsets recreate slow", "offsets recreate slow kip848"])
def test_a_planted_consumer_that_forgets_its_deleted_topic_is_found(features, monkeypatch):
    def run_until_broken():  # The topic must be recreated while a worker is busy.
        for seed in range(30):
            tried.append(seed)
            run_program("consumer", seed, set(features.split()))

    tried = []
    with monkeypatch.context() as planted:
        planted.setattr(SubscriptionState, "remember_topic", lambda *_: None)
        with pytest.raises(BrokenPromise, match=r"a commit passed|an empty topic has"):
            run_until_broken()
    run_program("consumer", tried[-1], set(features.split()))


def test_a_seed_repeats_its_program():
    first, second = (run_program("consumer", 0, {"workers", "timeout", "faults"}) for _ in range(2))
    assert first == second
