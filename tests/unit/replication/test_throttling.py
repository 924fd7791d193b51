"""Tests how the replication quota measures rates and computes throttle times."""

import pytest

from minikafka.server.replication.throttling import UNLIMITED, ReplicationQuota, lists_replica


def quota(limit: int) -> ReplicationQuota:
    made = ReplicationQuota(11, 1000)
    made.limit = limit
    return made


def test_without_a_limit_nothing_is_exceeded() -> None:
    made = quota(UNLIMITED)
    made.record(10**12, 0)
    assert not made.is_exceeded(0)
    assert made.throttle_time_ms(0) == 0


def test_rate_is_measured_over_at_least_one_sample() -> None:
    made = quota(1000)
    made.record(1000, 0)
    assert not made.is_exceeded(0)
    made.record(1, 0)
    assert made.is_exceeded(0)
    assert made.is_exceeded(1000)
    assert not made.is_exceeded(1001)


@pytest.mark.parametrize(("recorded", "expected"), [(1000, 0), (1500, 1500), (5000, 5000)])
def test_throttle_time_ends_when_the_rate_reaches_the_limit(recorded: int, expected: int) -> None:
    made = quota(1000)
    made.record(recorded, 0)
    assert made.throttle_time_ms(0) == expected
    assert not made.is_exceeded(expected)
    if expected:
        assert made.throttle_time_ms(expected - 1) == 1


def test_samples_older_than_the_window_are_dropped() -> None:
    made = quota(1)
    made.record(10**6, 5)
    made.record(7, 1005)
    assert made.throttle_time_ms(5) == 11_000
    assert made.is_exceeded(11_004)
    # Only the seven bytes remain in the window.
    assert not made.is_exceeded(11_005)
    made.record(4, 11_500)
    assert made.is_exceeded(11_500)


def test_a_limit_of_zero_waits_for_the_window() -> None:
    made = quota(0)
    assert not made.is_exceeded(0)
    made.record(1, 0)
    assert made.throttle_time_ms(4000) == 7000
    assert made.throttle_time_ms(11_000) == 0


def test_long_term_rate_equals_the_limit() -> None:
    made = quota(50_000)
    now_ms = copied = 0
    while now_ms < 120_000:
        if (wait_ms := made.throttle_time_ms(now_ms)) > 0:
            now_ms += wait_ms
        else:
            made.record(9_000, now_ms)
            copied += 9_000
    assert copied == pytest.approx(50_000 * 120, rel=0.05)


@pytest.mark.parametrize(
    ("listed", "expected"),
    [((), False), (("*",), True), (("0:1", "3:2"), True), (("3:1", "0:2", "13:2"), False)],
)
def test_replicas_are_listed_by_partition_and_broker(
    listed: tuple[str, ...], expected: bool
) -> None:
    assert lists_replica(listed, 3, 2) is expected
