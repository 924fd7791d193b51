"""Tests quota lookup and throttle times against values from Apache Kafka."""

import pytest

from minikafka.protocol.errors import KafkaError
from minikafka.server.quotas.lookup import find_quota
from minikafka.server.quotas.meters import METERS_MAX, Meters
from minikafka.server.quotas.mutations import MutationQuota
from minikafka.server.quotas.rates import Rate, TokenBucket, Window

WINDOW = Window(11, 1000)
APP, ANY_APP = ("client-id", "app"), ("client-id", None)
ALICE, ANYBODY = ("user", "alice"), ("user", None)
MOST_SPECIFIC_FIRST = [
    ((APP, ALICE), ("alice", "app")),
    ((ANY_APP, ALICE), ("alice", "app")),
    ((ALICE,), ("alice", None)),
    ((APP, ANYBODY), ("alice", "app")),
    ((ANY_APP, ANYBODY), ("alice", "app")),
    ((ANYBODY,), ("alice", None)),
    ((APP,), (None, "app")),
    ((ANY_APP,), (None, "app")),
]


def test_most_specific_entity_with_the_key_wins() -> None:
    quotas = {entity: {"k": n, "other": 1} for n, (entity, _) in enumerate(MOST_SPECIFIC_FIRST)}
    for number, (entity, sharers) in enumerate(MOST_SPECIFIC_FIRST):
        assert find_quota(quotas, "k", "alice", "app") == (number, sharers)
        del quotas[entity]["k"]
    assert find_quota(quotas, "k", "alice", "app") is None
    assert find_quota({(ALICE,): {"k": 1}, (APP,): {"k": 1}}, "k", "bob", "tool") is None


def test_usage_beyond_ten_seconds_of_quota_is_throttled() -> None:
    rate = Rate(WINDOW)
    rate.record(500_000, 0)
    assert rate.throttle_time_ms(100_000, 0) == 0
    assert rate.throttle_time_ms(100_000, 0, 600_000) == 1000
    rate.record(800_000, 30)
    assert rate.throttle_time_ms(100_000, 30) == 2970
    assert rate.throttle_time_ms(200_000, 30) == 0
    assert rate.throttle_time_ms(1e-300, 30) == 2**31 - 1
    assert not rate.is_idle(11_029)
    assert rate.throttle_time_ms(1, 11_030) == 0


def test_one_request_may_overdraw_the_bucket() -> None:
    bucket = TokenBucket(WINDOW)
    strict = MutationQuota(bucket, 2, 0, is_strict=True)
    strict.charge(30)
    assert strict.throttle_time_ms(0) == 0
    with pytest.raises(KafkaError, match="quota"):
        strict.charge(1)
    assert (strict.throttle_time_ms(0), strict.throttle_time_ms(1000)) == (4000, 3000)
    permissive = MutationQuota(bucket, 2, 1000, is_strict=False)
    permissive.charge(2)
    assert permissive.throttle_time_ms(1000) == 4000
    MutationQuota(bucket, 2, 5000, is_strict=True).charge(1)
    assert (bucket.is_idle(16_499), bucket.is_idle(16_500)) == (False, True)


def test_meters_are_bounded_and_expire() -> None:
    meters, quotas = Meters("k", Rate, WINDOW), {(ANY_APP,): {"k": 1.0}}
    for number in range(METERS_MAX + 10):
        found = meters.of(quotas, "alice", str(number), 0)
        assert found is not None
        found[0].record(1, 0)
    assert len(meters) == METERS_MAX
    meters.of(quotas, "alice", "late", 11_000)
    assert len(meters) == 1
