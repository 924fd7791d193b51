"""Tests joining, failing hooks, fencing and leaving, in both group protocols."""

import asyncio
from collections.abc import Mapping
from typing import Any

import pytest
from harness.sdk.consumer_scenario import World, every_protocol, scenario, take
from harness.waiting import eventually

from minikafka_client import (
    Assignor,
    BrokerError,
    ClientError,
    ConfigError,
    Consumer,
    NotConnected,
    Subscription,
    Timeout,
    TopicPartition,
)


async def hang(_: object) -> None:
    await asyncio.Event().wait()


async def fail(_: object) -> None:
    raise LookupError("no such table")


async def be_cancelled(_: object) -> None:
    raise asyncio.CancelledError


BAD_HOOKS = [(hang, Timeout), (fail, LookupError), (be_cancelled, ClientError)]


@pytest.mark.parametrize(("hook", "error"), BAD_HOOKS)
@scenario()
async def test_a_failed_on_assigned_is_fatal(
    world: World, hook: Any, error: type[Exception]
) -> None:
    await world.create(records=1)
    consumer = await world.member(on_assigned=hook, rebalance_timeout_ms=2000)
    for _ in range(2):
        with pytest.raises(error):
            await take(consumer, 1)
    assert isinstance(consumer.failure, error)
    assert await take(await world.member(), 1) == [0]
    assert (consumer.assignment, await world.member_count()) == ([], 1)


@scenario()
async def test_on_assigned_is_repeated_after_a_retriable_error(world: World) -> None:
    errors = [NotConnected("not yet")]

    def assigned(partitions: list[TopicPartition]) -> None:
        if errors:
            raise errors.pop()

    await world.create(records=1)
    consumer = await world.member(on_assigned=assigned)
    with pytest.raises(NotConnected):
        await take(consumer, 1)
    assert await take(consumer, 1) == [0]


@pytest.mark.parametrize("protocol", ["eager", "consumer"])
@pytest.mark.parametrize(("hook", "error"), BAD_HOOKS[:2])
@scenario()
async def test_member_keeps_consuming_after_on_revoked_fails(
    world: World, protocol: str, hook: Any, error: type[Exception]
) -> None:
    hooks = [hook]
    await world.create(2)
    first = await world.member(
        protocol, rebalance_timeout_ms=3000, on_revoked=lambda _: hooks and hooks.pop()(_)
    )
    await eventually(lambda: first.assignment)
    second = await world.member(protocol)
    with pytest.raises(error):
        await take(first, 1)
    await second.close()
    await world.write(7, partitions=[0, 1])
    assert await take(first, 2) == [7, 7]


@scenario()
async def test_close_commits_and_leaves_even_if_on_revoked_hangs_or_raises(world: World) -> None:
    await world.create(records=9)
    consumer = await world.member(on_revoked=hang)
    await take(consumer, 3)
    await consumer.close()
    assert (await world.committed(), await world.member_count()) == ({0: 2}, 0)
    consumer = await world.member(on_revoked=fail)
    await take(consumer, 3)
    with pytest.raises(LookupError):
        await consumer.close()
    assert (await world.committed(), await world.member_count()) == ({0: 4}, 0)


@pytest.mark.parametrize("name", ["on_assigned", "on_revoked"])
@scenario()
async def test_rebalance_hook_can_close_the_consumer(world: World, name: str) -> None:
    calls = []

    async def hook(partitions: list[TopicPartition]) -> None:
        await asyncio.wait_for(consumer.close(), 30)
        await asyncio.sleep(0.1)
        calls.append(partitions)

    await world.create()
    consumer = await world.member("eager", **{name: hook})
    if name == "on_revoked":
        await eventually(lambda: consumer.lag() == 0)
        await world.member("eager")
    assert [record async for record in consumer] == []
    await consumer.close()
    assert (calls, await world.member_count()) == ([[world.first]], name == "on_revoked")


@pytest.mark.parametrize("protocol", ["cooperative", "consumer"])
@scenario()
async def test_on_assigned_can_seek_and_run_longer_than_the_session(
    world: World, protocol: str
) -> None:
    calls = []

    async def assigned(partitions: list[TopicPartition]) -> None:
        consumer.seek(world.first, 3)
        consumer.resume()
        await asyncio.sleep(5)
        calls.append(partitions)

    await world.create(records=5)
    consumer = await world.member(protocol, on_assigned=assigned)
    assert (await take(consumer, 1), calls) == ([3], [[world.first]])
    await consumer.commit()


@every_protocol
@scenario()
async def test_new_owner_gets_partitions_only_after_on_revoked(world: World, protocol: str) -> None:
    saved: list[TopicPartition] = []

    async def revoked(partitions: list[TopicPartition]) -> None:
        await asyncio.sleep(0 if saved else 2)
        saved.extend(partitions)

    await world.create(2)
    first = await world.member(protocol, on_revoked=revoked)
    await eventually(lambda: first.assignment)
    second = await world.member(protocol)
    await eventually(lambda: second.assignment)
    assert set(second.assignment) <= set(saved)


@every_protocol
@scenario(simulated="1")
async def test_a_fenced_member_loses_its_partitions_and_rejoins(
    world: World, protocol: str
) -> None:
    lost: list[object] = []
    revoked: list[object] = []
    await world.create(records=3)
    consumer = await world.member(
        protocol, auto_commit_ms=None, on_lost=lost.append, on_revoked=revoked.append
    )
    await take(consumer, 2)
    await world.cut_off(7)
    assert lost or protocol == "consumer", "a classic member knows when its session is over"
    await eventually(lambda: lost)
    assert await take(consumer, 3) == [0, 1, 2]
    assert (lost, revoked) == ([[world.first]], [])


@pytest.mark.parametrize("end_is_known", [True, False])
@scenario(simulated="1")
async def test_fencing_during_on_assigned_skips_no_record(world, monkeypatch, end_is_known):
    calls, lost = [], []

    async def assigned(partitions):
        calls.append(consumer.assignment)
        if len(calls) == 1:
            await world.cut_off(7)
            await world.write(1, 2)
            consumer.resume(*partitions)

    async def find_nothing(*_):
        return {}

    if not end_is_known:
        monkeypatch.setattr("minikafka_client.consumer.topics.try_list_offsets", find_nothing)
    await world.create(records=1)
    consumer = await world.member(start="latest", on_assigned=assigned, on_lost=lost.append)
    with pytest.raises(ConfigError, match="not assigned"):
        await take(consumer, 1)
    assert await take(consumer, 2) == [1, 2]
    assert (calls, lost) == ([[world.first]] * 2, [])


@scenario(simulated="1")
async def test_a_record_of_an_earlier_assignment_is_not_committed(world: World, caplog):
    await world.create(records=3)
    consumer = await world.member(auto_commit_ms=None)
    await take(consumer, 1)
    await consumer.commit()
    await take(consumer, 1)
    await world.cut_off(7)
    await eventually(lambda: consumer.assignment)
    for _ in range(2):
        await consumer.commit()
    assert caplog.text.count("at offset 1 is not committed") == 1
    assert (await world.committed(), await take(consumer, 2)) == ({0: 1}, [1, 2])


@pytest.mark.parametrize("protocol", ["cooperative", "consumer"])
@scenario()
async def test_static_member_keeps_partitions_and_duplicate_id_is_fenced(
    world: World, protocol: str
) -> None:
    await world.create(2)
    other = await world.member(protocol)
    old = await world.member(protocol, group_instance_id="pod")
    await eventually(lambda: len(old.assignment) == len(other.assignment) == 1)
    owned = old.assignment
    await old.close()
    assert await world.member_count() == 2
    new = await world.member(protocol, group_instance_id="pod")
    await eventually(lambda: new.assignment == owned)
    twin = await world.member(protocol, group_instance_id="pod")
    refused = twin if protocol == "consumer" else new
    for _ in range(2):
        with pytest.raises(BrokerError, match="_INSTANCE_ID"):
            await take(refused, 1)
    assert refused.assignment == []


@scenario()
async def test_a_group_changes_protocol_member_by_member(world: World) -> None:
    await world.create(2)
    old = await world.member("cooperative")
    await eventually(lambda: old.assignment)
    new = await world.member("consumer", server_assignor="range")
    await eventually(lambda: len(old.assignment) == len(new.assignment) == 1)
    assert (await world.admin.describe_group(world.name)).protocol == "range"
    await new.close()
    await eventually(lambda: len(old.assignment) == 2)
    with pytest.raises(BrokerError, match="UNSUPPORTED_ASSIGNOR"):
        await take(await world.member("consumer", server_assignor="mine"), 1)


@scenario(simulated="1", settings={"group.coordinator.rebalance.protocols": "classic"})
async def test_consumer_falls_back_to_the_classic_protocol(
    world: World, caplog: pytest.LogCaptureFixture
) -> None:
    await world.create(records=1)
    assert await take(await world.member("consumer"), 1) == [0]
    assert (await world.admin.describe_group(world.name)).protocol == "cooperative-sticky"
    assert caplog.text.count("using the classic protocol") == 1


@pytest.mark.parametrize("cooperative", [False, True])
@scenario()
async def test_custom_assignor_revokes_before_it_reassigns(world: World, cooperative: bool) -> None:
    events: list[str] = []

    def assign(members: Mapping[str, Subscription], counts: Mapping[str, int]) -> Any:
        return {max(members, key=lambda each: members[each].user_data or b""): [world.first]}

    async def join(rank: str) -> None:
        async def revoked(_: object) -> None:
            await asyncio.sleep(0.3)
            events.append(f"-{rank}")

        await world.member(
            assignors=[Assignor("by-rank", assign, cooperative, rank.encode)],
            on_assigned=lambda partitions: events.extend(f"+{rank}" for _ in partitions),
            on_revoked=revoked,
        )
        await eventually(lambda: f"+{rank}" in events)

    await world.create()
    await join("1")
    await join("2")
    assert events == ["+1", "-1", "+2"]


@scenario()
async def test_an_invalid_assignment_is_raised(world: World) -> None:
    await world.create()
    wrong = Assignor("wrong", lambda members, _: {min(members): [TopicPartition(world.name, 9)]})
    with pytest.raises(ConfigError, match=f"{world.name}-9, which does not exist"):
        await take(await world.member(assignors=[wrong]), 1)


@every_protocol
@scenario(simulated="1")
async def test_close_respects_its_timeout_and_can_be_cancelled(world: World, protocol: str) -> None:
    now = asyncio.get_running_loop().time
    await world.create(2, 3)
    members = [await world.member(protocol) for _ in range(2)]
    await eventually(lambda: all(len(each.assignment) == 1 for each in members))
    for each in members:
        await take(each, 2)
    world.nodes[0].machine.pause()
    began = now()
    await members[0].close(500)
    with pytest.raises(TimeoutError):
        await asyncio.wait_for(members[1].close(), 0.5)
    assert now() - began < 1.1


@pytest.mark.parametrize(
    ("options", "message"),
    [
        ({"group_protocol": "consumer", "session_timeout_ms": 45_000}, "session_timeout_ms is not"),
        (
            {"group_protocol": "consumer", "heartbeat_interval_ms": 1},
            "heartbeat_interval_ms is not",
        ),
        ({"group_protocol": "consumer", "assignors": ["range"]}, "use server_assignor"),
        ({"server_assignor": "range"}, "use assignors"),
        ({"group_protocol": "new"}, "'classic' or 'consumer'"),
        ({"on_out_of_range": "raise"}, "on_out_of_range is"),
        ({"pattern": "("}, "not a valid regular expression"),
        ({"on_lost": "log"}, "on_lost is"),
    ],
)
def test_invalid_group_option_is_named_in_the_error(options: dict[str, Any], message: str) -> None:
    with pytest.raises(ConfigError, match=message):
        Consumer("127.0.0.1:1", ["a", "b"], group="g", **options)
