"""In a streams group, a task is active on at most one member and runs at most once per process."""

from random import Random

import pytest
from unit.coordinators.group.bench import Bench
from unit.coordinators.group.stream_thread import Thread, described, subtopology

from minikafka.protocol.errors import ErrorCode

TOPOLOGY = (subtopology("0", "t", logs="log"), subtopology("1", "u"))


def beat(thread: Thread) -> None:
    answer = thread.beat()
    if answer in (ErrorCode.UNKNOWN_MEMBER_ID, ErrorCode.GROUP_ID_NOT_FOUND):
        thread.abandon()
    else:
        assert answer is ErrorCode.COORDINATOR_NOT_AVAILABLE or not isinstance(answer, ErrorCode)


def check_owners(bench: Bench, threads: list[Thread]) -> None:
    """Assert that no task has two owners. Removed members may not know yet, and are ignored."""
    group = bench.shard.state.modern_groups.get("g")
    members = [each for each in threads if group and each.member_id in group.members]
    active = [task for each in members for task in each.active]
    held = [(m.first["process_id"], task) for m in members for task in (*m.active, *m.standby)]
    assert len(set(active)) == len(active)
    assert len(set(held)) == len(held)


def disturb(bench: Bench, random: Random, threads: list[Thread], name: str) -> None:
    what = random.random()
    if what < 0.3 and len(threads) < 7:
        threads.append(Thread(bench, name, *TOPOLOGY, process_id=random.choice("pqr")))
    elif what < 0.45 and len(threads) > 1:
        gone = threads.pop(random.randrange(len(threads)))
        if random.random() < 0.7:
            gone.beat(member_epoch=-1)
    elif what < 0.55:
        bench.restart(compacted=random.random() < 0.5)
    elif what < 0.65:
        bench.configure("g", streams_num_standby_replicas=random.randrange(3))
    elif what < 0.7:
        bench.remove_topic("u")
        bench.now_ms += 1
        bench.add_topic("u", random.randrange(1, 5))
    else:
        bench.wait(random.randrange(4000))


@pytest.mark.parametrize("seed", range(15))
def test_no_task_has_two_owners_and_the_group_becomes_stable(seed: int) -> None:
    random, bench = Random(seed), Bench()
    for name, size in (("t", 5), ("log", 5), ("u", 2)):
        bench.add_topic(name, size)
    threads = [Thread(bench, "first", *TOPOLOGY, process_id="p")]
    for number in range(250):
        bench.refuses = random.random() < 0.05
        if random.random() < 0.25:
            disturb(bench, random, threads, f"m{number}")
        beat(random.choice(threads))
        check_owners(bench, threads)
    bench.refuses = False
    for _ in range(20):
        bench.wait(4000)
        for thread in threads:
            beat(thread)
    assert described(bench).group_state == "Stable"
    assert sum(len(each.active) for each in threads) == 5 + len(bench.image.topics["u"].partitions)
