"""In a consumer group, no partition ever has two owners, and all are assigned in the end.

Members of both protocols join, leave, stop sending heartbeats and lose responses. Topics change,
appends fail, and the coordinator moves with and without compaction.
"""

from random import Random
from typing import Any

import pytest
from unit.coordinators.group.bench import Bench, ConsumerMember
from unit.coordinators.group.classic_member import ClassicMember

from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages.consumer_group_heartbeat import TopicPartitions

SEEDS = (*range(40), 1100, 1119)
STEPS = 120
_OUT = (
    ErrorCode.FENCED_MEMBER_EPOCH,
    ErrorCode.UNKNOWN_MEMBER_ID,
    ErrorCode.GROUP_ID_NOT_FOUND,
    ErrorCode.UNRELEASED_INSTANCE_ID,
    ErrorCode.FENCED_INSTANCE_ID,
)


class NewClient:
    """A consumer that uses the KIP-848 protocol.

    It resends its full state after a lost heartbeat response, and rejoins after it is fenced.
    """

    def __init__(self, bench: Bench, name: str, instance_id: str | None) -> None:
        self.member = ConsumerMember(
            bench,
            name,
            instance_id=instance_id,
            rebalance_timeout_ms=5_000,
            subscribed_topic_names=["t", "u"],
        )
        self.member.epoch = 0
        self.is_lost = False

    @property
    def member_id(self) -> str:
        return self.member.member_id

    @property
    def owned(self) -> set[tuple[Any, int]]:
        member = self.member
        return {(topic, index) for topic, indexes in member.owned.items() for index in indexes}

    def beat(self, *, loses_answer: bool = False) -> None:
        member, fields = self.member, {}
        if self.is_lost and member.epoch > 0:
            owned = [TopicPartitions(topic_id=t, partitions=p) for t, p in member.owned.items()]
            fields = {**member.first, "topic_partitions": owned}
        before = member.epoch, member.owned, member.unsaid
        answer = member.beat(**fields)
        self.is_lost = loses_answer or answer is ErrorCode.COORDINATOR_NOT_AVAILABLE
        if self.is_lost:
            member.epoch, member.owned, member.unsaid = before
        elif isinstance(answer, ErrorCode):
            assert answer in _OUT
            member.epoch, member.owned, member.unsaid = 0, {}, None

    def leave(self) -> None:
        if self.member.epoch > 0:
            self.member.beat(member_epoch=-1)

    def restart(self, name: str) -> NewClient:
        """Leave temporarily as a static member, and return a client with a new member id."""
        if self.member.epoch > 0:
            self.member.beat(member_epoch=-2)
        return NewClient(self.member.bench, name, self.member.instance_id)


class OldClient:
    """A consumer that uses the classic protocol and gives up all partitions before it rejoins."""

    def __init__(self, bench: Bench) -> None:
        self.bench = bench
        self.member = ClassicMember(bench)

    @property
    def member_id(self) -> str:
        return self.member.member_id

    @property
    def owned(self) -> set[tuple[Any, int]]:
        topic_id = self.bench.image.topics["t"].topic_id
        return {(topic_id, index) for index in self.member.owned.get("t", [])}

    def beat(self, *, loses_answer: bool = False) -> None:
        """Take the next protocol step. This client never loses a response."""
        member = self.member
        if member.asked == "joined":
            self.take_joined(member.joined)
        elif member.asked == "synced" and member.synced is None:
            return  # The leader has not sent the assignment yet.
        elif member.generation < 0 or member.synced_badly or member.beat():
            self.join()

    def join(self) -> None:
        member = self.member
        member.owned = {}
        member.join()
        self.take_joined(member.joined)

    def take_joined(self, joined: Any) -> None:
        member = self.member
        if joined is None:
            return
        code = joined if isinstance(joined, ErrorCode) else joined.error_code
        if code:
            if code == ErrorCode.UNKNOWN_MEMBER_ID:
                member.member_id = ""
            member.asked, member.generation = "", -1
            return
        shares = None
        if joined.leader == member.member_id and not joined.skip_assignment:
            ids = [each.member_id for each in joined.members]
            count = len(self.bench.image.topics["t"].partitions)
            shares = {
                member_id: {"t": list(range(number, count, len(ids)))}
                for number, member_id in enumerate(ids)
            }
        member.sync(shares)

    def leave(self) -> None:
        """Do nothing, because this client dies without leaving the group."""


def check_owners(bench: Bench, clients: list[Any]) -> None:
    """Assert that no partition has two owners.

    Removed members may not know yet, and are ignored.
    """
    group = bench.shard.state.modern_groups.get("g")
    if group is None:
        return
    owned = [client.owned for client in clients if client.member_id in group.members]
    assert sum(map(len, owned)) == len(set().union(*owned)), owned


def step(
    bench: Bench, random: Random, clients: list[Any], names: list[str], *, with_classic: bool
) -> None:
    what = random.random()
    if what < 0.08 and len(clients) < 6:
        names.append(f"m{len(names)}")
        is_classic = with_classic and random.random() < 0.5
        instance_id = f"i{len(names)}" if random.random() < 0.3 else None
        made = OldClient(bench) if is_classic else NewClient(bench, names[-1], instance_id)
        clients.append(made)
    elif what < 0.12 and clients:
        clients.pop(random.randrange(len(clients))).leave()
    elif what < 0.13 and not with_classic:
        if "u" in bench.image.topics:
            bench.remove_topic("u")
        else:
            bench.now_ms += 1
            bench.add_topic("u", random.randrange(1, 5))
    elif what < 0.18 and (pods := [c for c in clients if c.member.instance_id is not None]):
        names.append(f"m{len(names)}")
        pod = random.choice(pods)
        clients[clients.index(pod)] = pod.restart(names[-1])
    elif what < 0.20:
        bench.restart(compacted=random.random() < 0.5)
    elif what < 0.23:
        bench.refuses = not bench.refuses
    elif what < 0.35:
        bench.wait(random.choice([10, 500, 3_000]))
    elif clients:
        random.choice(clients).beat(loses_answer=random.random() < 0.2)


def settle(bench: Bench, clients: list[Any]) -> None:
    bench.refuses = False
    bench.wait(60_000)  # The sessions of dead members expire.
    for _ in range(30):
        for client in clients:
            client.beat()
            check_owners(bench, clients)
        bench.wait(200)


@pytest.mark.parametrize("with_classic", [False, True])
@pytest.mark.parametrize("seed", SEEDS)
def test_no_partition_has_two_owners(seed: int, with_classic: bool) -> None:
    random, bench = Random(seed), Bench(group_initial_rebalance_delay_ms="0")
    bench.add_topic("t", 7)
    bench.configure("g", consumer_assignment_interval_ms=random.choice([0, 1000]))
    clients: list[Any] = []
    names: list[str] = []
    for _ in range(STEPS):
        step(bench, random, clients, names, with_classic=with_classic)
        check_owners(bench, clients)
    clients.append(NewClient(bench, "last", None))
    settle(bench, clients)
    shares = sorted(len(client.owned) for client in clients)
    count = sum(len(topic.partitions) for topic in bench.image.topics.values())
    assert (sum(shares), shares[-1] - shares[0] <= 1) == (count, True)
    assert bench.state()[0] == "Stable"
