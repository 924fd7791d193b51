"""A step-by-step demonstration for the console that shows how each assignor rebalances a group when
a member leaves.
"""

from collections.abc import Mapping
from functools import partial
from typing import Any, Final

from minikafka.console.what_if.script import Scene, Step, Steps
from minikafka.console.what_if.stage import Stage
from minikafka_client import TopicPartition

_PARTITIONS: Final = 6
_MEMBERS: Final = ("A", "B", "C")
_LEAVER: Final = "A"
_EAGER: Final = "Every member first releases all of its partitions and waits for the other members."
_ASSIGNORS: Final = {
    "range": f"{_EAGER} The partitions are then divided into consecutive ranges, "
    "regardless of their previous owners.",
    "roundrobin": f"{_EAGER} The partitions are then handed out to the members in turn, "
    "regardless of their previous owners.",
    "sticky": f"{_EAGER} Each member then gets its previous partitions back, "
    "plus a share of the rest.",
    "cooperative-sticky": "The members keep reading their partitions during the rebalance, "
    "and divide the unowned ones among themselves.",
    "uniform": "This assignor uses the new consumer protocol (KIP-848). The coordinator computes "
    "the assignment and sends each member its changes, so no member waits for another. Choose "
    "this assignor if you can, and cooperative-sticky otherwise.",
}


class _Ownership:
    """Tracks the owner of each partition through the consumers' rebalance callbacks."""

    def __init__(self) -> None:
        self.owners: dict[int, str] = {}
        self.revoked: set[int] = set()

    def is_shared_evenly(self, member_count: int) -> bool:
        shares = [list(self.owners.values()).count(each) for each in set(self.owners.values())]
        return shares == [_PARTITIONS // member_count] * member_count

    async def assigned(self, member: str, topic_partitions: list[TopicPartition]) -> None:
        self.owners.update(
            {topic_partition.partition: member for topic_partition in topic_partitions}
        )

    async def taken(self, member: str, topic_partitions: list[TopicPartition]) -> None:
        for _, number in topic_partitions:
            self.revoked.add(number)
            if self.owners.get(number) == member:
                del self.owners[number]


def _options(assignor: str) -> Mapping[str, Any]:
    if assignor == "uniform":
        return {"group_protocol": "consumer", "server_assignor": assignor}
    return {"assignors": [assignor], "heartbeat_interval_ms": 200}


async def _leave(stage: Stage, assignor: str) -> tuple[int, int]:
    """Start a consumer group with the given assignor and make one member leave.

    Return two numbers: how many partitions were revoked from the remaining members, and how many of
    those partitions moved to another member.
    """
    seen = _Ownership()
    members = {
        name: await stage.clients.consumer(
            name,
            assignor,
            on_assigned=partial(seen.assigned, name),
            on_revoked=partial(seen.taken, name),
            on_lost=partial(seen.taken, name),
            **_options(assignor),
        )
        for name in _MEMBERS
    }
    await stage.until("three members share the topic", lambda: seen.is_shared_evenly(3))
    before, seen.revoked = dict(seen.owners), set()
    await members[_LEAVER].close()
    await stage.until("two members share the topic", lambda: seen.is_shared_evenly(2))
    after, paused = dict(seen.owners), {n for n in seen.revoked if before[n] != _LEAVER}
    for member in members.values():
        await member.close()
    partitions = [
        {"before": before[number], "after": after[number], "wasStopped": number in paused}
        for number in range(_PARTITIONS)
    ]
    stage.handovers.append({"assignor": assignor, "leaver": _LEAVER, "partitions": partitions})
    return len(paused), sum(before[number] != after[number] for number in paused)


async def _play(stage: Stage) -> Steps:
    await stage.create_topic([[stage.controller]] * _PARTITIONS, min_in_sync=1)
    step = Step(
        "Three members, six partitions",
        f"The consumers A, B and C form a group and read two partitions each. When {_LEAVER} "
        "leaves, a rebalance must move its two partitions. What happens to the other four "
        "depends on the assignor. We will try each assignor with a new group.",
    )
    for assignor, how in _ASSIGNORS.items():
        yield step._replace(next=f"Remove {_LEAVER} with the {assignor} assignor")
        paused, moved = await _leave(stage, assignor)
        counts = f"{paused or 'none'} had to pause and {moved or 'none'} changed owner"
        outcome = f"Of the four partitions that B and C were reading, {counts}."
        step = Step(assignor, f"{outcome} {how}")
    yield step


MEMBER_LEAVES: Final = Scene(
    "member-leaves",
    "A consumer leaves its group",
    "Three programs share the work of reading, and one of them leaves. How much are the other "
    "two interrupted?",
    "assignors",
    _play,
    lambda _: 1 + len(_ASSIGNORS),
    (
        "With range, roundrobin and sticky, every member stops reading during a rebalance. With "
        "cooperative-sticky and uniform, only the partitions that have to move are interrupted.",
        "The larger the group, and the more often its members restart, the more this difference "
        "matters.",
    ),
    brokers=1,
)
