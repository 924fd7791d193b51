"""The `sticky` assignor of streams groups (KIP-1071), which prefers to assign a task to a member
that already has the task's state.

The members' counts of active tasks differ by at most one. Up to its fair share, a member keeps its
active tasks and then takes tasks for which it has a standby or reports local state. The remaining
tasks go to the least loaded processes. The standbys of a task with a changelog are placed in other
processes, one per process, as long as there are enough processes.
"""

from collections import Counter
from collections.abc import Collection, Iterable, Mapping, Sequence
from heapq import merge
from itertools import chain
from typing import NamedTuple

from minikafka.server.coordinators.group.assignors.least_loaded import LeastLoaded
from minikafka.server.coordinators.group.assignors.model import Computation

type Task = tuple[int, str]
"""A task, written as a (partition index, subtopology id) pair. The partition index comes first, so
that a sorted list of tasks alternates between the subtopologies.
"""


class StreamThread(NamedTuple):
    """A member of a streams group with its active and standby tasks."""

    process_id: str
    active: list[Task]
    standby: list[Task]


type Threads = Mapping[str, StreamThread]
"""The members of a streams group by member id."""
type Restored = Mapping[str, Mapping[Task, int]]
"""The changelog offset up to which each member reports local state for a task, by member id."""


def assign(
    members: Threads,
    tasks: Collection[Task],
    stateful: Collection[Task],
    standby_count: int,
    restored: Restored | None = None,
) -> Computation[Threads]:
    """Assign active and standby tasks to the members of a streams group, and return each member's
    new tasks.

    Only the tasks in `stateful`, which have a changelog topic, get standbys.
    """
    before = dict(sorted(members.items()))
    after = {member_id: StreamThread(each.process_id, [], []) for member_id, each in before.items()}
    if after:
        yield from _assign_active(before, after, sorted(tasks), restored or {})
        yield from _assign_standbys(before, after, sorted(stateful), standby_count, restored or {})
    return after


def _assign_active(
    before: Threads, after: Threads, tasks: Sequence[Task], restored: Restored
) -> Computation[None]:
    free = dict.fromkeys(tasks)
    quota, odd_count = divmod(len(tasks), len(after))
    yield len(tasks)
    candidates = yield from _with_state(before, restored)
    for member_id, task in candidates:
        active = after[member_id].active
        if task in free and len(active) < quota + bool(odd_count):
            odd_count -= len(active) == quota
            active.append(task)
            del free[task]
        yield 2
    least_loaded = LeastLoaded(_loads(after))
    for task in sorted(free, key=lambda task: task[::-1]):  # Sort by subtopology.
        member_id = yield from least_loaded.take()
        after[member_id].active.append(task)


def _with_state(members: Threads, restored: Restored) -> Computation[Iterable[tuple[str, Task]]]:
    """Return all (member id, task) pairs in which the member has local state for the task, in the
    order of preference for assignment.

    Active tasks come first, then standby tasks, and then tasks for which the member has reported a
    changelog offset. Within the last two groups, a higher changelog offset comes first.
    """

    def most_restored_first(pair: tuple[str, Task]) -> int:
        return -restored.get(pair[0], {}).get(pair[1], 0)

    active: list[tuple[str, Task]] = []
    standby: list[list[tuple[str, Task]]] = []
    reported: list[list[tuple[str, Task]]] = []
    for key, member in members.items():
        active += [(key, task) for task in sorted(member.active)]
        for queues, tasks in ((standby, member.standby), (reported, restored.get(key, ()))):
            queues.append(sorted(((key, task) for task in sorted(tasks)), key=most_restored_first))
            yield 2 * len(tasks)
    # Every member may report every task, so sorting all pairs together would be one long step.
    return chain(
        active, merge(*standby, key=most_restored_first), merge(*reported, key=most_restored_first)
    )


def _assign_standbys(
    before: Threads, after: Threads, tasks: Sequence[Task], wanted: int, restored: Restored
) -> Computation[None]:
    count = min(wanted, len({each.process_id for each in after.values()}) - 1)
    processes: dict[Task, list[str]] = {task: [] for task in tasks}
    for member in after.values():
        for task in processes.keys() & member.active:
            processes[task].append(member.process_id)
        yield len(member.active)
    total = sum(len(member.active) for member in after.values()) + count * len(tasks)
    quota = -(-total // len(after))
    for member_id, member in after.items():
        for task in (
            *before[member_id].standby,
            *before[member_id].active,
            *restored.get(member_id, ()),
        ):
            holders = processes.get(task)
            has_capacity = len(member.active) + len(member.standby) < quota
            if (
                has_capacity
                and holders
                and len(holders) <= count
                and member.process_id not in holders
            ):
                member.standby.append(task)
                holders.append(member.process_id)
            yield 1
    least_loaded = LeastLoaded(_loads(after))

    def add_standby(task: Task, holders: list[str]) -> Computation[None]:
        member_id = yield from least_loaded.take(lambda each: after[each].process_id not in holders)
        member = after[member_id]
        member.standby.append(task)
        holders.append(member.process_id)

    for task, holders in processes.items():
        while len(holders) <= count:
            yield from add_standby(task, holders)


def _loads(members: Threads) -> Iterable[tuple[str, int]]:
    """Return a (member id, task count) pair for each member of a streams group.

    The assignor uses the order of the pairs to break ties between equally loaded members. The order
    alternates between the client processes, in proportion to their numbers of members. Within a
    process, the members with the most tasks come first.
    """
    loads = {key: len(each.active) + len(each.standby) for key, each in members.items()}
    sizes = Counter(each.process_id for each in members.values())
    named: Counter[str] = Counter()
    ranks = {}
    for member_id in sorted(loads, key=loads.__getitem__, reverse=True):
        process_id = members[member_id].process_id
        ranks[member_id] = named[process_id] / sizes[process_id]
        named[process_id] += 1
    return sorted(loads.items(), key=lambda item: ranks[item[0]])
