"""`sticky`, the assignor of streams groups (KIP-1071): tasks stay where their state is.

No member has two active tasks more than another. Within its share a member keeps its tasks, and
gets those of which it has a standby; the rest goes to the least loaded processes. A task with a
changelog has its standbys in other processes, one in each, as far as there are enough of them.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import NamedTuple, TypeAlias

from minikafka.server.coordinators.group.assignors.least_loaded import LeastLoaded

Task: TypeAlias = tuple[int, str]
"""(partition, subtopology id): who keeps its first ones keeps some of every subtopology."""


class StreamThread(NamedTuple):
    """A member with its tasks."""

    process_id: str
    active: list[Task]
    standby: list[Task]


Threads: TypeAlias = Mapping[str, StreamThread]
"""By member id."""


def assign(
    members: Threads, tasks: Collection[Task], stateful: Collection[Task], standby_count: int
) -> Threads:
    """From the target assignment so far to the next; `stateful` are the tasks with a changelog."""
    before = dict(sorted(members.items()))
    after = {member_id: StreamThread(each.process_id, [], []) for member_id, each in before.items()}
    if after:
        _assign_active(before, after, sorted(tasks))
        _assign_standbys(before, after, sorted(stateful), standby_count)
    return after


def _assign_active(before: Threads, after: Threads, tasks: Sequence[Task]) -> None:
    free = dict.fromkeys(tasks)
    quota, odd_count = divmod(len(tasks), len(after))
    owners = [(after[member_id].active, each.active) for member_id, each in before.items()]
    heirs = [(after[member_id].active, each.standby) for member_id, each in before.items()]
    for active, candidates in (*owners, *heirs):
        for task in sorted(candidates):
            if task in free and len(active) < quota + bool(odd_count):
                odd_count -= len(active) == quota
                active.append(task)
                del free[task]
    least_loaded = LeastLoaded(_loads(after))
    for task in sorted(free, key=lambda task: task[::-1]):  # one subtopology after the other
        after[least_loaded.take()].active.append(task)


def _assign_standbys(before: Threads, after: Threads, tasks: Sequence[Task], wanted: int) -> None:
    count = min(wanted, len({each.process_id for each in after.values()}) - 1)
    processes: dict[Task, list[str]] = {task: [] for task in tasks}
    for member in after.values():
        for task in processes.keys() & member.active:
            processes[task].append(member.process_id)
    total = sum(len(member.active) for member in after.values()) + count * len(tasks)
    quota = -(-total // len(after))
    for member_id, member in after.items():
        for task in (*before[member_id].standby, *before[member_id].active):
            holders = processes.get(task)
            has_room = len(member.active) + len(member.standby) < quota
            if has_room and holders and len(holders) <= count and member.process_id not in holders:
                member.standby.append(task)
                holders.append(member.process_id)
    least_loaded = LeastLoaded(_loads(after))

    def add_standby(task: Task, holders: list[str]) -> None:
        member = after[least_loaded.take(lambda each: after[each].process_id not in holders)]
        member.standby.append(task)
        holders.append(member.process_id)

    for task, holders in processes.items():
        while len(holders) <= count:
            add_standby(task, holders)


def _loads(members: Threads) -> Iterable[tuple[str, int]]:
    """Each member's number of tasks; processes take turns, by the share of their members that has
    been named, the most loaded ones first."""
    loads = {key: len(each.active) + len(each.standby) for key, each in members.items()}
    sizes = Counter(each.process_id for each in members.values())
    named: Counter[str] = Counter()
    turns = {}
    for member_id in sorted(loads, key=loads.__getitem__, reverse=True):
        process_id = members[member_id].process_id
        turns[member_id] = named[process_id] / sizes[process_id]
        named[process_id] += 1
    return sorted(loads.items(), key=lambda item: turns[item[0]])
