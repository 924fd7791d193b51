"""Tests of the share and streams assignors while members join and leave at random."""

from collections import Counter
from random import Random
from uuid import UUID

import pytest

from minikafka.runtime.slices import run_to_completion
from minikafka.server.coordinators.group.assignors import simple, sticky
from minikafka.server.coordinators.group.assignors.model import Assignment, Subscriber
from minikafka.server.coordinators.group.assignors.sticky import StreamThread, Threads

T, U = UUID(int=1), UUID(int=2)


def share(
    before: Assignment, subscriptions: dict[str, list[UUID]], sizes: dict[UUID, int]
) -> Assignment:
    members = [
        Subscriber(m, None, None, ids, before.get(m, {})) for m, ids in subscriptions.items()
    ]
    return run_to_completion(
        simple.assign(members, {topic_id: range(size) for topic_id, size in sizes.items()})
    )


def flat(assignment: Assignment) -> dict[str, list[tuple[UUID, int]]]:
    return {m: [(t, i) for t in owned for i in owned[t]] for m, owned in assignment.items()}


@pytest.mark.parametrize("seed", range(20))
def test_share_assignment_is_balanced_and_stable(seed: int) -> None:
    random = Random(seed)
    assignment: Assignment = {}
    for _ in range(20):
        sizes = {T: random.randrange(1, 7), U: random.randrange(3)}
        subscriptions = {f"m{n}": [T, U] for n in random.sample(range(20), random.randrange(1, 20))}
        assignment = share(assignment, subscriptions, sizes)
        owned = list(flat(assignment).values())
        assert 1 <= min(map(len, owned)) >= max(map(len, owned)) - 1
        assert all(len(set(each)) == len(each) for each in owned)
        readers = Counter(partition for each in owned for partition in each)
        total = sum(sizes.values())
        assert list(readers.values()) == [-(-len(subscriptions) // total)] * total
        assert share(assignment, dict(reversed(subscriptions.items())), sizes) == assignment


def test_joining_member_does_not_move_partitions_between_the_others() -> None:
    before = share({}, {"a": [T], "b": [T]}, {T: 7})
    after = share(before, {"a": [T], "b": [T], "c": [T]}, {T: 7})
    assert all(set(after[m][T]) < set(before[m][T]) for m in "ab")


def test_each_topic_is_spread_over_its_subscribers() -> None:
    assignment = share({}, {"a": [T], "b": [T, U], "c": [U], "d": [UUID(int=3)]}, {T: 4, U: 1})
    counts = {m: {t: len(each) for t, each in owned.items()} for m, owned in assignment.items()}
    assert counts == {"a": {T: 2}, "b": {T: 2, U: 1}, "c": {U: 1}, "d": {}}


def tasks_of(subtopology_id: str, count: int) -> list[sticky.Task]:
    return [(index, subtopology_id) for index in range(count)]


def check_threads(
    threads: Threads, tasks: list[sticky.Task], stateful: list[sticky.Task], wanted: int
) -> None:
    members = threads.values()
    assert sorted(task for each in members for task in each.active) == sorted(tasks)
    counts = [len(each.active) for each in members]
    assert max(counts) - min(counts) <= 1
    held = [(each.process_id, task) for each in members for task in each.active + each.standby]
    assert len(set(held)) == len(held), "a process has a task twice"
    possible = min(wanted, len({each.process_id for each in members}) - 1)
    assert sorted(task for each in members for task in each.standby) == sorted(stateful * possible)


@pytest.mark.parametrize("seed", range(30))
def test_tasks_are_balanced_and_sticky_with_standbys_in_other_processes(seed: int) -> None:
    """This also covers KAFKA-20899, in which a standby was omitted although a process was free."""
    random = Random(seed)
    stateful = tasks_of("0", random.randrange(1, 12))
    tasks, wanted = stateful + tasks_of("1", random.randrange(5)), random.randrange(3)
    threads: Threads = {}
    for number in range(25):
        before = dict(threads)
        joins = len(before) < 2 or random.random() < 0.6
        if joins:
            before[f"m{number}"] = StreamThread(random.choice("pqrs"), [], [])
        else:
            del before[random.choice(sorted(before))]
        after = run_to_completion(sticky.assign(before, tasks, stateful, wanted))
        check_threads(after, tasks, stateful, wanted)
        for member_id in threads.keys() & after.keys():
            had, has = set(threads[member_id].active), set(after[member_id].active)
            assert has <= had if joins else has >= had
        threads = after


def test_task_is_assigned_to_the_member_with_its_standby() -> None:
    tasks = tasks_of("0", 4)
    before = {
        "a": StreamThread("p", [tasks[0]], [tasks[3]]),
        "b": StreamThread("q", [tasks[1]], [tasks[2]]),
    }
    after = run_to_completion(sticky.assign(before, tasks, tasks, 0))
    assert (after["a"].active, after["b"].active) == ([tasks[0], tasks[3]], [tasks[1], tasks[2]])


def test_few_tasks_go_to_different_processes() -> None:
    before = {f"{p}{n}": StreamThread(p, [], []) for p in "pqr" for n in range(3)}
    after = run_to_completion(sticky.assign(before, tasks_of("0", 3), [], 0))
    assert sorted(each.process_id for each in after.values() if each.active) == ["p", "q", "r"]


def test_every_subtopology_is_spread() -> None:
    tasks = tasks_of("0", 4) + tasks_of("1", 4)
    after = run_to_completion(
        sticky.assign({m: StreamThread(m, [], []) for m in "ab"}, tasks, [], 0)
    )
    grown = run_to_completion(
        sticky.assign(
            {"a": StreamThread("a", tasks, []), "b": StreamThread("b", [], [])}, tasks, [], 0
        )
    )
    for each in (*after.values(), *grown.values()):
        assert Counter(name for _, name in each.active) == {"0": 2, "1": 2}
