"""Tests of the `range` and `uniform` assignors: results measured on Kafka 4.3, and invariants."""

from itertools import combinations
from uuid import UUID

import pytest
from hypothesis import given
from hypothesis import strategies as st

from minikafka.runtime.slices import run_to_completion
from minikafka.server.coordinators.group.assignors import range as by_range
from minikafka.server.coordinators.group.assignors import uniform
from minikafka.server.coordinators.group.assignors.model import (
    Assignment,
    SubscribedTopic,
    Subscriber,
)

T, U = UUID(int=1), UUID(int=2)


def members(*ids: str, before: Assignment | None = None, topics: tuple[UUID, ...] = (T,)) -> list:
    before = before or {}
    return [Subscriber(each, None, None, topics, before.get(each, {})) for each in ids]


def test_range_assigns_contiguous_partitions() -> None:
    topics = {T: SubscribedTopic(5)}
    first = run_to_completion(by_range.assign(members("C", "A", "B"), topics))
    assert first == {"A": {T: [0, 1]}, "B": {T: [2, 3]}, "C": {T: [4]}}
    # The previous assignment is ignored, so partitions can move unnecessarily.
    assert run_to_completion(by_range.assign(members("A", "C", before=first), topics)) == {
        "A": {T: [0, 1, 2]},
        "C": {T: [3, 4]},
    }


def test_range_sorts_static_members_first_by_instance_id() -> None:
    group = [
        Subscriber("a", None, None, (T,), {}),
        Subscriber("b", "z", None, (T,), {}),
        Subscriber("c", "y", None, (T,), {}),
    ]
    assert run_to_completion(by_range.assign(group, {T: SubscribedTopic(3)})) == {
        "c": {T: [0]},
        "b": {T: [1]},
        "a": {T: [2]},
    }


def test_range_assigns_equal_topics_identically() -> None:
    found = run_to_completion(
        by_range.assign(
            members("A", "B", topics=(T, U)), {T: SubscribedTopic(3), U: SubscribedTopic(3)}
        )
    )
    assert found == {"A": {T: [0, 1], U: [0, 1]}, "B": {T: [2], U: [2]}}


def moved(before: Assignment, after: Assignment) -> int:
    def owned_partitions(assignment: Assignment) -> set:
        return {
            (m, t, p) for m, topics in assignment.items() for t, ps in topics.items() for p in ps
        }

    return len(owned_partitions(after) - owned_partitions(before))


def test_uniform_moves_as_few_partitions_as_possible() -> None:
    topics = {T: SubscribedTopic(7)}
    one = run_to_completion(uniform.assign(members("A"), topics))
    two = run_to_completion(uniform.assign(members("A", "B", before=one), topics))
    three = run_to_completion(uniform.assign(members("A", "B", "C", before=two), topics))
    assert [moved(one, two), moved(two, three)] == [3, 2]
    assert two["A"] == {T: [0, 1, 2, 3]}  # A keeps its lowest partitions.
    left = run_to_completion(uniform.assign(members("B", "C", before=three), topics))
    assert all(set(three[each][T]) <= set(left[each][T]) for each in "BC")


def test_uniform_prefers_replicas_in_the_members_rack() -> None:
    racks = [["a"], ["b"], ["a"], ["b"]]
    group = [Subscriber("1", None, "b", (T,), {}), Subscriber("2", None, "a", (T,), {})]
    found = run_to_completion(uniform.assign(group, {T: SubscribedTopic(4, racks)}))
    assert found == {"1": {T: [1, 3]}, "2": {T: [0, 2]}}


TOPICS = [UUID(int=number) for number in range(1, 5)]


@st.composite
def groups(draw: st.DrawFn) -> tuple[list[Subscriber], dict[UUID, SubscribedTopic]]:
    topics = {topic: SubscribedTopic(draw(st.integers(1, 7))) for topic in TOPICS}
    alike = draw(st.booleans())
    subscription = st.sets(st.sampled_from(TOPICS), min_size=1)
    shared = draw(subscription)
    group = []
    for number in range(draw(st.integers(1, 6))):
        owned = draw(
            st.dictionaries(st.sampled_from(TOPICS), st.sets(st.integers(0, 8), max_size=5))
        )
        wanted = shared if alike else draw(subscription)
        group.append(Subscriber(str(number), None, None, wanted, owned))
    return group, topics


@pytest.mark.slow
@pytest.mark.parametrize("assign", [by_range.assign, uniform.assign], ids=["range", "uniform"])
@given(groups())
def test_every_subscribed_partition_has_exactly_one_subscribed_owner(assign, drawn) -> None:
    group, topics = drawn
    found = run_to_completion(assign(group, topics))
    assert found.keys() == {each.member_id for each in group}
    owned = [(t, p) for topics_of in found.values() for t, ps in topics_of.items() for p in ps]
    wanted = {topic for each in group for topic in each.topic_ids}
    assert sorted(owned) == [
        (t, p) for t in sorted(wanted) for p in range(topics[t].partition_count)
    ]
    for each in group:
        assert found[each.member_id].keys() <= set(each.topic_ids)
    assert run_to_completion(assign(group[::-1], topics)) == found


@pytest.mark.slow
@given(groups())
def test_uniform_is_balanced_and_stable(drawn) -> None:
    group, topics = drawn
    found = run_to_completion(uniform.assign(group, topics))
    loads = {member: sum(map(len, topics_of.values())) for member, topics_of in found.items()}
    wanted = {each.member_id: set(each.topic_ids) for each in group}
    for one, other in combinations(loads, 2):
        for rich, poor in ((one, other), (other, one)):
            could_move = found[rich].keys() & wanted[poor]
            assert not could_move or loads[rich] - loads[poor] < 2
    again = [each._replace(assigned=found[each.member_id]) for each in group]
    assert run_to_completion(uniform.assign(again, topics)) == found
