"""Members that scale up, restart or replace each other leave every partition with one owner.

`property/sdk_deployments` combines such steps at random.
"""

import asyncio
from contextlib import AsyncExitStack

import pytest
from simulation.sdk_world import intercept, refuse, simulated

from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages.consumer_group_heartbeat import ConsumerGroupHeartbeatResponse
from minikafka.protocol.messages.describe_groups import DescribeGroupsResponse
from minikafka.protocol.messages.sync_group import SyncGroupResponse
from minikafka_client import (
    Acl,
    AclOperation,
    AclResourceType,
    Admin,
    BrokerError,
    Consumer,
    NewTopic,
    Producer,
)

pytestmark = pytest.mark.usefixtures("quiet")

SETTINGS = {"auto.create.topics.enable": "false"}
AUTHORIZER = {
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "allow.everyone.if.no.acl.found": "true",
}
STYLES = {
    "range": {"assignors": ["range"]},
    "cooperative": {},
    "consumer": {"group_protocol": "consumer"},
}


class Group(AsyncExitStack):
    """Starts the members of a group. The topics `a` and `b` have four partitions each."""

    def __init__(self, world, style="cooperative"):
        super().__init__()
        self.bootstrap = world.bootstrap
        self.style = style
        self.revoked = []

    async def __aenter__(self):
        self.admin = await self.enter_async_context(Admin(self.bootstrap))
        self.producer = await self.enter_async_context(Producer(self.bootstrap))
        for topic in "ab":
            await self.admin.create_topic(NewTopic(topic, 4))
        return self

    async def start(self, instance_id, *topics, style=None, wait_s=20, **options):
        defaults = {"start": "latest", "on_revoked": self.revoked.extend}
        options = defaults | STYLES[style or self.style] | options
        member = Consumer(
            self.bootstrap, *topics, group="g", group_instance_id=instance_id, **options
        )
        await self.enter_async_context(member)
        await asyncio.sleep(wait_s)
        return member

    async def restart(self, member, *arguments, **options):
        await member.close()
        self.revoked.clear()
        return await self.start(*arguments, **options)

    async def write(self, topic):
        for partition in range(4):
            await self.producer.send(topic, b"", partition=partition)


def owned(*members):
    """Return the members' partitions, as in "a0 a1"."""
    return " ".join(sorted(f"{topic}{n}" for each in members for topic, n in each.assignment))


async def topics_read(*members):
    return "".join([record.topic for each in members async for record in each.records(2000)])


@pytest.mark.parametrize("eager", ["range", "roundrobin", "sticky"])
@pytest.mark.parametrize("second_is_cooperative", [False, True])
@simulated(1, SETTINGS)
async def test_an_eager_member_hands_over_with_a_cooperative_assignor(
    world, eager, second_is_cooperative
):
    both = ["cooperative-sticky", eager]
    async with Group(world) as group:
        first = await group.start(None, "a", assignors=both)
        second = await group.start(None, "a", assignors=both[:1] if second_is_cooperative else both)
        assert (owned(first, second), len(second.assignment)) == ("a0 a1 a2 a3", 2)


@pytest.mark.parametrize("style", STYLES)
@simulated(1, SETTINGS)
async def test_an_unchanged_restart_disturbs_nobody(world, style):
    subscriptions = {"leader": ["a"], "follower": ["a", "b", "missing"], "idle": ["missing"]}
    async with Group(world, style) as group:
        members = {name: await group.start(name, *each) for name, each in subscriptions.items()}
        for name, member in members.items():
            before = owned(member)
            restarted = await group.restart(member, name, *subscriptions[name])
            assert (owned(restarted), group.revoked) == (before, [])


@simulated(1, SETTINGS)
async def test_an_eager_member_restarts_in_a_kip_848_group_without_revoking(world):
    async with Group(world, "range") as group:
        await group.start(None, "a", style="consumer")
        restarted = await group.restart(await group.start("x", "a"), "x", "a")
        assert (len(restarted.assignment), group.revoked) == (2, [])


@pytest.mark.parametrize("style", STYLES)
@simulated(1, SETTINGS)
async def test_a_restarted_leader_reads_a_partition_that_was_added_meanwhile(world, style):
    async with Group(world, style) as group:
        leader = await group.start("x", "a")
        await group.start(None, "b")
        await leader.close()
        await group.admin.create_partitions("a", 5)
        leader = await group.start("x", "a", wait_s=0)
        await group.producer.send("a", b"", partition=4)
        await asyncio.sleep(20)
        assert (owned(leader), await topics_read(leader)) == ("a0 a1 a2 a3 a4", "a")


@pytest.mark.parametrize("style", STYLES)
@pytest.mark.parametrize("restarts", ["x", "y"], ids=["leader", "follower"])
@simulated(1, SETTINGS)
async def test_a_restarted_member_reads_only_its_new_topic_from_its_start(world, style, restarts):
    async with Group(world, style) as group:
        members = {name: await group.start(name, "a") for name in "xy"}
        assigned = []
        new = await group.restart(
            members.pop(restarts), restarts, pattern="b", on_assigned=assigned.extend, wait_s=0
        )
        await group.write("a")
        await group.write("b")
        await asyncio.sleep(20)
        assert {each.topic for each in assigned} == {"b"}
        assert (await topics_read(new), owned(*members.values())) == ("bbbb", "a0 a1 a2 a3")


@pytest.mark.parametrize("style", STYLES)
@simulated(1, SETTINGS)
async def test_a_topic_that_a_restart_adds_is_read_from_then_on_and_shared(world, style):
    async with Group(world, style) as group:
        leader, follower = await group.start("x", "a"), await group.start("y", "a")
        await group.write("b")
        follower = await group.restart(follower, "y", "a", "b", wait_s=0)
        await asyncio.sleep(0.05)
        await group.write("b")
        await asyncio.sleep(20)
        assert await topics_read(follower) == "bbbb"
        leader = await group.restart(leader, "x", "a", "b")
        assert (len(leader.assignment), len(follower.assignment)) == (4, 4)
        assert style != "range" or owned(leader) == "a0 a1 b0 b1"


@simulated(1, SETTINGS)
async def test_a_dynamic_member_forgets_its_start_offsets_after_its_first_assignment(world):
    async with Group(world) as group:
        await group.admin.create_topic(NewTopic("c", 1))
        first = await group.start(None, "c", auto_commit_ms=None)
        second = await group.start(None, "a", "c")
        await group.producer.send("c", b"")
        assert await topics_read(first) == "c"
        await first.close()
        await asyncio.sleep(10)
        assert (owned(second), await topics_read(second)) == ("a0 a1 a2 a3 c0", "")


@pytest.mark.parametrize("style", STYLES)
@simulated(1, SETTINGS)
async def test_a_static_member_does_not_repeat_a_partition_that_it_takes_over_later(world, style):
    options = {"auto_commit_ms": None, "rebalance_timeout_ms": 5000}
    async with Group(world, style) as group:
        first = await group.start(None, "a", wait_s=1, **options)
        second = await group.start("y", "a", wait_s=35, **options)
        await group.write("a")
        assert await topics_read(first, second) == "aaaa"
        await first.close()
        await asyncio.sleep(10)
        assert (owned(second), await topics_read(second)) == ("a0 a1 a2 a3", "")


@pytest.mark.parametrize("is_killed_at_once", [False, True])
@simulated(1, SETTINGS)
async def test_a_restarted_follower_gets_a_topic_that_is_created_later(
    world, monkeypatch, is_killed_at_once
):
    async def hang(_):
        await asyncio.Event().wait()

    async with Group(world) as group:
        await group.start("x", "a")
        follower = await group.start("y", "a")
        if is_killed_at_once:  # The coordinator then has the new topic, but the leader does not.
            intercept(monkeypatch, SyncGroupResponse, hang)
            follower = await group.restart(follower, "y", "a", "c", wait_s=1)
        follower = await group.restart(follower, "y", "a", "c")
        await group.admin.create_topic(NewTopic("c", 4))
        await group.write("c")
        await asyncio.sleep(15)
        assert await topics_read(follower) == "cccc"


@simulated(1, SETTINGS)
async def test_a_follower_without_partitions_starts_a_rebalance_for_its_new_topic(world):
    async with Group(world) as group:
        await group.start("x", "a")
        follower = await group.restart(await group.start("y", "missing"), "y", "b")
        assert owned(follower) == "b0 b1 b2 b3"


@pytest.mark.parametrize("cause", ["scaling", "subscribe"])
@simulated(1, SETTINGS)
async def test_a_restart_between_two_cooperative_rounds_leaves_no_partition_out(world, cause):
    is_revoking = asyncio.Event()

    async def revoke_slowly(_):
        is_revoking.set()
        await asyncio.sleep(2)

    async with Group(world) as group:
        members = [await group.start("x", "a" if cause == "subscribe" else "missing")]
        follower = await group.start("y", "a", on_revoked=revoke_slowly)
        if cause == "subscribe":
            await follower.subscribe("b")
        else:
            members.append(await group.start(None, "a", wait_s=0))
        await is_revoking.wait()
        members.append(await group.restart(follower, "y", *follower.subscription))
        assert owned(*members).startswith("a0 a1 a2 a3")


@simulated(1, SETTINGS)
async def test_the_first_kip_848_member_waits_for_a_cooperative_revocation(world):
    is_revoking, may_finish = asyncio.Event(), asyncio.Event()

    async def revoke_slowly(_):
        is_revoking.set()
        await may_finish.wait()

    async with Group(world) as group:
        first = await group.start(None, "a", on_revoked=revoke_slowly)
        second = await group.start(None, "a", wait_s=0)
        await is_revoking.wait()
        third = await group.start(None, "a", style="consumer")
        assert (owned(first), owned(second, third)) == ("a0 a1 a2 a3", "")
        may_finish.set()
        await asyncio.sleep(20)
        assert (owned(first, second, third), len(first.assignment)) == ("a0 a1 a2 a3", 2)


@simulated(1, SETTINGS)
async def test_a_static_follower_accepts_a_leader_whose_subscription_lacks_fields(
    world, monkeypatch
):
    """Some clients declare a version of the subscription, but omit the fields that it adds."""

    async def shorten(response):
        leader = response.groups[0].members[0]
        leader.member_metadata = leader.member_metadata[:13]

    async with Group(world, "range") as group:
        leader = await group.start(None, "a")
        waiting = intercept(monkeypatch, DescribeGroupsResponse, shorten, shorten)
        follower = await group.start("y", "a")
        assert (follower.failure, waiting) == (None, [])
        assert (owned(leader), owned(follower)) == ("a2 a3", "a0 a1")


@simulated(1, SETTINGS | AUTHORIZER)
async def test_a_pattern_does_not_match_a_forbidden_topic_of_another_member(world):
    async with Group(world, "range") as group:
        elsewhere = asyncio.get_running_loop().machine("elsewhere")
        others = Group(world, "range")
        leader = await elsewhere.start(lambda: others.start(None, "b"))
        (described,) = (await group.admin.describe_group("g")).members
        host = described.client_host.removeprefix("/")
        await group.admin.create_acls(
            [Acl(AclResourceType.TOPIC, "b", "User:*", AclOperation.READ, host=host)]
        )
        follower = await group.start("y", pattern="[ab]")
        others.revoked.clear()
        follower = await group.restart(follower, "y", pattern="[ab]")
        assert (owned(leader), owned(follower)) == ("b0 b1 b2 b3", "a0 a1 a2 a3")
        assert (others.revoked, await topics_read(follower)) == ([], "")


@pytest.mark.parametrize("heartbeat_ms", [500, 14_000])
@pytest.mark.parametrize("leads", [False, True])
@simulated(1, SETTINGS)
async def test_a_member_that_closes_during_a_rebalance_commits(world, leads, heartbeat_ms):
    """The last member joins while the closing one, which has stopped waiting, runs `on_revoked`."""
    slow = {"heartbeat_interval_ms": 10_000}
    options = {"on_revoked": lambda _: asyncio.sleep(2), "auto_commit_ms": 100_000}
    async with Group(world) as group:
        if not leads:
            await group.start(None, "b", wait_s=0.1, **slow)
        member = await group.start(
            None, "a", wait_s=0.1, heartbeat_interval_ms=heartbeat_ms, **options
        )
        if leads:
            await group.start(None, "b", wait_s=0.1, **slow)
        await asyncio.sleep(15.5)
        await group.write("a")
        assert await topics_read(member) == "aaaa"
        await member.subscribe("a", "missing")
        await member.close()
        offsets = await group.admin.list_group_offsets("g")
        assert [offsets.get(("a", index)) for index in range(4)] == [1] * 4


@pytest.mark.parametrize("broker", ["minikafka", "kafka"])
@simulated(1, SETTINGS)
async def test_a_kip_848_member_stays_out_after_a_classic_one_replaced_it(
    world, monkeypatch, broker
):
    async with Group(world) as group:
        old = await group.start("x", "a", style="consumer")
        if broker == "kafka":
            as_kafka = [refuse(ErrorCode.GROUP_ID_NOT_FOUND)] * 2
            intercept(monkeypatch, ConsumerGroupHeartbeatResponse, *as_kafka)
        new = await group.start("x", "a")
        assert (owned(old), owned(new), new.failure) == ("", "a0 a1 a2 a3", None)
        with pytest.raises(BrokerError, match="FENCED_INSTANCE_ID"):
            await topics_read(old)


@pytest.mark.parametrize("is_replaced", [False, True])
@pytest.mark.parametrize("other_style", ["range", "consumer"])
@simulated(1, SETTINGS)
async def test_a_kip_848_member_returns_from_an_outage_unless_it_was_replaced(
    world, other_style, is_replaced
):
    async def start_elsewhere(*arguments, **options):
        started = asyncio.get_running_loop().machine(f"host-{arguments[0]}")
        return await started.start(lambda: others.start(*arguments, **options))

    async with Group(world, "range") as group:
        others = Group(world, "range")
        old = await group.start("x", "a", style="consumer")
        members = [await start_elsewhere("y", "a", style=other_style)]
        world.network.cut("app", "b1", lose=True)
        if is_replaced:
            members.append(await start_elsewhere("x", "a"))
        await asyncio.sleep(70)
        world.network.heal("app", "b1")
        await asyncio.sleep(30)
        assert (owned(old, *members), bool(old.assignment)) == ("a0 a1 a2 a3", not is_replaced)
        assert [each.failure for each in members] == [None] * len(members)


@pytest.mark.parametrize("successor", [None, "range", "consumer"])
@pytest.mark.parametrize("style", ["range", "consumer"])
@simulated(1, SETTINGS)
async def test_a_member_returns_from_a_hang_unless_it_was_replaced(world, style, successor):
    async with Group(world) as group:
        old, has_returned = await group.start("x", "a", style=style), asyncio.Event()
        # The blocking consumer does this after `max_poll_interval_ms`.
        old._runtime.subscriber.member.leave_until(has_returned)
        await asyncio.sleep(1)
        owner = old if successor is None else await group.start("x", "a", style=successor)
        has_returned.set()
        await asyncio.sleep(20)
        assert (owned(owner), owner.failure) == ("a0 a1 a2 a3", None)
        assert owner is old or old.failure.code == ErrorCode.FENCED_INSTANCE_ID
