"""Tests when the controller fences a broker that has closed its connection and stays away."""

from typing import Any
from uuid import UUID

import pytest
from unit.controller_core.test_periodic_tasks import SESSION_MS, allow_unclean, create, set_isr

from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.server.controller_core.nodes.sessions import Absence

NOBODY = (-1, 0)


@pytest.fixture
def bench(make_bench: Any) -> Any:
    """Return a controller whose brokers 1 to 3 have sent a heartbeat at time 0."""
    made = make_bench(node_id="100", controller_quorum_voters="100@localhost:9093")
    made.activate()
    made.up(1, 2, 3)
    create(made, "orders", 1, 2)
    return made


def close(bench: Any, at_ms: int, former: tuple[int, int] = NOBODY, **fields: int) -> None:
    """Let broker 1 close its connection and stay unreachable."""
    absence = Absence(bench.image.brokers[1].epoch, at_ms)._replace(**fields)
    bench.controller.state.sessions.observe({1: absence}, former)


def beat(bench: Any, *times_ms: int) -> None:
    for bench.now_ms in times_ms:
        for broker_id in bench.image.brokers:
            bench.heartbeat(broker_id)


def time_of(bench: Any, has_happened: Any) -> int:
    """Run the tasks when the controller asks for it, while brokers 2 and 3 send heartbeats."""
    while not has_happened():
        due_ms = bench.controller.next_due_ms(has_other_nodes=False)
        bench.now_ms = max(bench.now_ms, min(due_ms, bench.now_ms + 1_900))
        bench.heartbeat(2)
        bench.heartbeat(3)
        bench.periodic()
    return int(bench.now_ms)


def fencing_ms(bench: Any) -> int:
    return time_of(bench, lambda: bench.image.brokers[1].fenced)


def election_ms(bench: Any) -> int:
    return time_of(bench, lambda: bench.partition("orders").leader == 2)


@pytest.mark.parametrize(
    ("heartbeats_ms", "closed_ms", "expected_ms"),
    [
        pytest.param([], 1_500, 3_500, id="unreachable for two seconds"),
        pytest.param([], 100, 2_500, id="heartbeat is overdue"),
        pytest.param([100, 200, 300], 300, 2_800, id="configured interval is longer"),
        pytest.param([5_000, 5_050, 5_100], 5_200, 10_600, id="observed interval is longer"),
        pytest.param([7_000, *range(9_000, 30_000, 2_000)], 29_000, 31_500, id="old gap"),
        pytest.param([1_000], 999, 1_000 + SESSION_MS, id="heartbeat since the close"),
    ],
)
def test_time_of_fencing(
    bench: Any, heartbeats_ms: list[int], closed_ms: int, expected_ms: int
) -> None:
    beat(bench, *heartbeats_ms)
    close(bench, closed_ms)
    assert fencing_ms(bench) == expected_ms
    assert (bench.partition("orders").leader, bench.partition("orders").isr) == (2, [2])


def test_absence_of_an_earlier_process_does_not_count(bench: Any) -> None:
    close(bench, 0, broker_epoch=0)
    assert fencing_ms(bench) == SESSION_MS


def test_pause_of_the_controller_does_not_count(bench: Any) -> None:
    close(bench, 100, resumed_ms=4_000)
    assert fencing_ms(bench) == 6_500


def test_next_heartbeat_unfences_the_broker_for_good(bench: Any) -> None:
    close(bench, 100)
    fenced_ms = fencing_ms(bench)
    assert not bench.heartbeat(1).is_fenced
    assert fencing_ms(bench) == fenced_ms + SESSION_MS


def test_another_process_cannot_register_until_the_session_expires(bench: Any) -> None:
    close(bench, 100)
    fencing_ms(bench)
    bench.now_ms = SESSION_MS - 1
    with pytest.raises(KafkaError) as refused:
        bench.register(1, incarnation=77)
    assert refused.value.code is ErrorCode.DUPLICATE_BROKER_REGISTRATION
    bench.now_ms = SESSION_MS
    assert bench.register(1, incarnation=77) == bench.image.offset


@pytest.mark.parametrize(
    ("former", "expected_ms"),
    [
        pytest.param((1, 900), 3_000, id="former controller"),
        pytest.param((1, 1_100), 1_200 + SESSION_MS, id="Raft message since the close"),
        pytest.param((2, 900), 1_200 + SESSION_MS, id="another broker"),
    ],
)
def test_new_controller_uses_an_earlier_observation_only_against_its_predecessor(
    bench: Any, former: tuple[int, int], expected_ms: int
) -> None:
    bench.now_ms = 1_200
    bench.activate()
    close(bench, 1_000, former)
    assert fencing_ms(bench) == expected_ms


def test_heartbeat_of_the_former_controller_outweighs_its_raft_silence(bench: Any) -> None:
    bench.now_ms = 1_200
    bench.activate()
    beat(bench, 1_300)
    close(bench, 1_000, (1, 900))
    assert fencing_ms(bench) == 1_300 + SESSION_MS


@pytest.fixture(params=["with ELR", "without ELR"])
def awaiting(bench: Any, request: Any) -> Any:
    """Return the controller after it has fenced the only in-sync replica early."""
    if request.param == "without ELR":
        bench.image.features["eligible.leader.replicas.version"] = 0
    allow_unclean(bench, "orders")
    set_isr(bench, "orders", 1)
    close(bench, 100)
    assert fencing_ms(bench) == 2_500
    assert bench.partition("orders").leader == -1
    return bench


def test_unclean_election_happens_when_the_session_expires(awaiting: Any) -> None:
    awaiting.heartbeat(2, want_fence=True)  # Unfencing a broker runs elections too.
    assert election_ms(awaiting) == SESSION_MS


def test_broker_that_returns_within_its_session_leads_again(awaiting: Any) -> None:
    awaiting.heartbeat(1)
    awaiting.periodic()
    partition = awaiting.partition("orders")
    assert (partition.leader, partition.leader_recovery_state) == (1, 0)


def test_refusals_end_the_wait_for_an_unclean_election(awaiting: Any) -> None:
    awaiting.take(awaiting.controller.fence_dead_broker(1, awaiting.image.brokers[1].epoch))
    assert election_ms(awaiting) == 2_500


def test_refusals_also_end_the_wait_of_the_next_controller(awaiting: Any) -> None:
    awaiting.now_ms = 4_000
    awaiting.activate()
    awaiting.take(awaiting.controller.fence_dead_broker(1, awaiting.image.brokers[1].epoch))
    assert election_ms(awaiting) == 4_000


def test_next_controller_holds_the_unclean_election_after_a_full_session(awaiting: Any) -> None:
    awaiting.now_ms = 4_000
    awaiting.activate()
    awaiting.heartbeat(2, want_fence=True)
    assert election_ms(awaiting) == 4_000 + SESSION_MS


def test_next_controller_also_waits_if_the_other_replica_returns_later(awaiting: Any) -> None:
    awaiting.heartbeat(2, want_fence=True)
    awaiting.now_ms = 4_000
    awaiting.activate()
    assert election_ms(awaiting) == 4_000 + SESSION_MS


def test_broker_that_returns_with_a_failed_directory_is_awaited_further(awaiting: Any) -> None:
    awaiting.image.brokers[1].log_dirs.append(failed := UUID(int=77 << 80))
    awaiting.now_ms = 4_000
    assert awaiting.heartbeat(1, offline_log_dirs=[failed]).is_fenced
    assert election_ms(awaiting) == 4_000 + SESSION_MS


def test_awaited_broker_does_not_delay_elections_that_it_could_not_win(bench: Any) -> None:
    bench.up(4)
    create(bench, "other", 4, 1, 2)
    allow_unclean(bench, "other")
    set_isr(bench, "other", 4)
    close(bench, 100)
    fencing_ms(bench)
    bench.take(bench.controller.fence_dead_broker(4, bench.image.brokers[4].epoch))
    assert bench.partition("other").leader == 2
