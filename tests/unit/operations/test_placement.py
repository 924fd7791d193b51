"""Tests that replica placements are valid and copy no more replicas than necessary."""

from collections import Counter

import pytest
from hypothesis import given
from hypothesis import strategies as st

from minikafka.operations import OperationError
from minikafka.operations.placement import PartitionPlacement, place_replicas
from minikafka_client import TopicPartition

Lists = list[list[int]]


def planned(
    before: Lists, racks: dict[int, str | None], factor: int | None = None, **options: object
) -> Lists:
    partitions = {
        TopicPartition("t", number): PartitionPlacement(replicas, replicas, factor or len(replicas))
        for number, replicas in enumerate(before)
    }
    return list(place_replicas(partitions, racks, **options).values())


def copies(before: Lists, after: Lists) -> int:
    return sum(len(set(new) - set(old)) for old, new in zip(before, after, strict=True))


def counts(replicas: Lists) -> Counter[int]:
    return Counter(broker for each in replicas for broker in each)


def around(brokers: int, factor: int, partitions: int) -> Lists:
    return [[(number + n) % brokers + 1 for n in range(factor)] for number in range(partitions)]


def test_balanced_placement_is_unchanged() -> None:
    assert planned(around(3, 2, 6), dict.fromkeys((1, 2, 3)), balance=True) == around(3, 2, 6)


def test_a_new_broker_gets_its_share_and_nothing_else_moves() -> None:
    before = around(3, 3, 12)
    after = planned(before, dict.fromkeys((1, 2, 3, 4)), balance=True)
    assert copies(before, after) == 9
    assert set(counts(after).values()) == {9}
    assert set(Counter(each[0] for each in after).values()) == {3}


def test_from_one_node_to_three_spreads_the_leaders_too() -> None:
    after = planned([[1]] * 6, dict.fromkeys((1, 2, 3)), 3)
    assert [sorted(each) for each in after] == [[1, 2, 3]] * 6
    assert Counter(each[0] for each in after) == {1: 2, 2: 2, 3: 2}


def test_a_leaving_broker_is_replaced_within_its_rack() -> None:
    racks = {1: "a", 2: "a", 3: "b", 5: "b"}
    after = planned([[1, 4], [4, 1], [3, 2], [5, 1]], racks)
    assert [{racks[broker] for broker in each} for each in after] == [{"a", "b"}] * 4
    assert after[2:] == [[3, 2], [5, 1]]


def test_lowering_the_replication_factor_keeps_in_sync_replicas() -> None:
    partitions = {TopicPartition("t", 0): PartitionPlacement([1, 2, 3], [3], 1)}
    assert list(place_replicas(partitions, dict.fromkeys((1, 2, 3))).values()) == [[3]]


def test_a_broker_that_is_down_keeps_its_replicas_and_gets_none() -> None:
    after = planned([[1], [3], [1]], dict.fromkeys((1, 2, 3)), 2, fenced=[3], balance=True)
    assert [3 in each for each in after] == [False, True, False]
    with pytest.raises(OperationError, match="t-0 needs 3 replicas"):
        planned([[1]], dict.fromkeys((1, 2, 3)), 3, fenced=[3])


@given(
    before=st.lists(st.lists(st.integers(1, 7), min_size=1, max_size=4, unique=True), max_size=12),
    racks=st.dictionaries(st.integers(1, 6), st.sampled_from([None, "a", "b"]), min_size=3),
    factor=st.integers(1, 3),
    balance=st.booleans(),
)
def test_every_plan_is_valid_minimal_and_balanced(
    before: Lists, racks: dict[int, str | None], factor: int, balance: bool
) -> None:
    after = planned(before, racks, factor, balance=balance)
    assert all(len(set(each)) == len(each) == factor and set(each) <= set(racks) for each in after)
    if not balance:
        needed = sum(max(0, factor - len(set(each) & set(racks))) for each in before)
        assert copies(before, after) == needed
        return
    rack_of = {broker: rack or broker for broker, rack in racks.items()}
    possible = min(factor, len(set(rack_of.values())))
    assert all(len({rack_of[broker] for broker in each}) == possible for each in after)
    if not any(racks.values()):
        loads = [counts(after)[broker] for broker in racks]
        assert max(loads) - min(loads) <= 1


THREE_RACKS = {broker: "abc"[broker % 3] for broker in range(1, 10)}


def spread(numbers) -> int:
    return max(numbers) - min(numbers)


@pytest.mark.parametrize("racks", [THREE_RACKS, dict.fromkeys(THREE_RACKS)], ids=["racks", "none"])
def test_after_growing_many_brokers_share_the_load_of_a_failed_one(racks) -> None:
    before = around(3, 3, 180)
    after = planned(before, racks, balance=True)
    assert copies(before, after) == 360
    assert set(counts(after).values()) == {60}
    assert set(Counter(each[0] for each in after).values()) == {20}
    assert all(len({racks[broker] or broker for broker in each}) == 3 for each in after)
    for broker in racks:
        peers = counts([each for each in after if broker in each])
        successors = Counter(each[1] for each in after if each[0] == broker)
        assert len(peers) - 1 == (6 if racks[broker] else 8)
        assert max(successors.values()) <= 6
    assert planned(after, racks, balance=True) == after


def test_after_growing_each_topic_uses_the_new_brokers() -> None:
    partitions = {
        TopicPartition(topic, number): PartitionPlacement(replicas, replicas, 3)
        for topic in "abcdef"
        for number, replicas in enumerate(around(3, 3, 30))
    }
    after = place_replicas(partitions, THREE_RACKS, balance=True)
    for topic in "abcdef":
        held = counts([replicas for each, replicas in after.items() if each.topic == topic])
        assert spread([held[broker] for broker in THREE_RACKS]) <= 3


@pytest.mark.parametrize("name", ["a", "m", "z"])
def test_small_topic_is_spread_evenly_beside_large_ones(name: str) -> None:
    sizes = {name: 6, "offsets": 50, "single": 1, "transactions": 50}
    before = {
        TopicPartition(topic, index): PartitionPlacement([1], [1], 1)
        for topic in sorted(sizes)
        for index in range(sizes[topic])
    }
    after = place_replicas(before, dict.fromkeys([1, 2, 3]), balance=True)
    assert sorted(after[TopicPartition(name, index)][0] for index in range(6)) == [1, 1, 2, 2, 3, 3]


def test_plan_that_was_half_carried_out_is_finished_without_extra_copies() -> None:
    before = around(3, 3, 90)
    halfway = planned(before, THREE_RACKS, balance=True)[:45] + before[45:]
    after = planned(halfway, THREE_RACKS, balance=True)
    assert copies(before, halfway) + copies(halfway, after) == 180


def test_leaders_are_balanced_through_a_chain_of_handovers() -> None:
    before = [[1, 2], [1, 2], [2, 3]]
    after = planned(before, dict.fromkeys((1, 2, 3)), receivers=[], balance=True)
    assert sorted(each[0] for each in after) == [1, 2, 3]


def test_partition_leaves_a_cordoned_broker_only_if_it_moves_anyway() -> None:
    after = planned([[1, 4, 5], [1, 2, 4]], dict.fromkeys((1, 2, 3, 4)), cordoned=[4])
    assert [sorted(after[0]), after[1]] == [[1, 2, 3], [1, 2, 4]]
    before = [[1, 2, 3]] * 6
    assert planned(before, dict.fromkeys((1, 2, 3, 4)), cordoned=[2, 3], balance=True) == before


@given(
    before=st.lists(st.lists(st.integers(1, 7), min_size=1, max_size=3, unique=True), max_size=12),
    racks=st.fixed_dictionaries(dict.fromkeys(range(1, 7), st.sampled_from([None, "a", "b"]))),
    cordoned=st.sets(st.integers(1, 6), max_size=3),
    balance=st.booleans(),
)
def test_no_changed_assignment_names_a_cordoned_broker(before, racks, cordoned, balance) -> None:
    after = planned(before, racks, cordoned=cordoned, balance=balance)
    for old, new in zip(before, after, strict=True):
        assert len(set(new)) == len(old)
        assert set(new) <= set(racks)
        assert new == old or cordoned.isdisjoint(new)


def test_last_resort_is_used_only_to_keep_the_replicas_or_their_racks() -> None:
    racks = dict.fromkeys((1, 2, 3))
    assert 3 not in counts(planned([[1, 9], [2, 9]] * 3, racks, last_resort=[3]))
    assert 3 in counts(planned([[1, 2, 9]], racks, last_resort=[3]))
    assert planned([[1, 9]], {1: "a", 2: "a", 3: "b"}, last_resort=[3]) == [[1, 3]]


def test_changing_the_replication_factor_balances_without_extra_copies() -> None:
    for before, factor in (([[1], [2], [3]], 2), ([[1, 2], [2, 1], [3, 1]], 1)):
        partitions = {
            TopicPartition("orders", number): PartitionPlacement(replicas, replicas, factor)
            for number, replicas in enumerate(before)
        }
        after = list(place_replicas(partitions, dict.fromkeys((1, 2, 3))).values())
        assert sorted(broker for each in after for broker in each) == sorted([1, 2, 3] * factor)
        for old, new in zip(before, after, strict=True):
            assert set(old) <= set(new) or set(new) <= set(old)


def test_balancing_moves_no_partition_back_to_its_damaged_replica() -> None:
    was = PartitionPlacement([1, 2], [1], 1, damaged=[2])
    partitions = {TopicPartition("t", number): was for number in range(4)}
    placed = place_replicas(partitions, dict.fromkeys((1, 2)), balance=True)
    assert list(placed.values()) == [[1]] * 4
