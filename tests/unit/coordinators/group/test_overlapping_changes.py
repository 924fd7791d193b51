"""Tests of consumer groups that change again while a member is still reconciling."""

import pytest
from unit.coordinators.group.bench import Bench, ConsumerMember, settle


@pytest.fixture
def bench() -> Bench:
    made = Bench(group_consumer_assignment_interval_ms="0")
    made.add_topic("t", 6)
    made.add_topic("u", 1)
    return made


def test_a_member_keeps_its_epoch_until_it_has_nothing_more_to_revoke(bench: Bench) -> None:
    a, b, c = (ConsumerMember(bench, name) for name in "abc")
    epoch = a.beat().member_epoch
    for member in (b, a, c, a):
        member.beat()
    assert (len(a.partitions), a.epoch) == (2, epoch)
    assert a.beat().member_epoch == c.epoch


def test_a_revoking_member_unsubscribes_and_still_owns_what_it_has_not_released(
    bench: Bench,
) -> None:
    a, b = (ConsumerMember(bench, name) for name in "ab")
    for member in (a, b, a):
        member.beat()
    a.beat(subscribed_topic_names=["u"], topic_partitions=None)
    b.beat()
    assert (a.partitions, b.partitions) == ([], [])
    settle(a, b)
    assert (len(a.partitions), len(b.partitions)) == (1, 6)


def test_named_topics_do_not_wait_for_a_new_pattern(bench: Bench) -> None:
    settle(ConsumerMember(bench, "a"))
    b = ConsumerMember(bench, "b", subscribed_topic_names=["u"], subscribed_topic_regex="t.*")
    b.beat()
    assert b.partitions == [0]
