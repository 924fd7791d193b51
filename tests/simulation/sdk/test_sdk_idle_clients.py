"""An idle client keeps working, and does not rely on state that the broker expires."""

import asyncio

import pytest
from simulation.sdk.test_sdk_commit_races import INPUT, lose_and_regain, member, write
from simulation.sdk_world import intercept, simulated

from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages.offset_commit import OffsetCommitResponse
from minikafka.protocol.messages.offset_fetch import OffsetFetchResponse
from minikafka_client import Admin, ClientError, NewTopic, Producer, RecordsLost, Service

pytestmark = pytest.mark.usefixtures("quiet")

EXPIRY = {
    "offsets.retention.minutes": "1",
    "offsets.retention.check.interval.ms": "1000",
    "producer.id.expiration.ms": "3000",
    "producer.id.expiration.check.interval.ms": "1000",
}
MODERN = {"group": "g", "group_protocol": "consumer", "fetch_max_wait_ms": 5000}


async def committed_after_a_pause(world):
    await asyncio.sleep(3)
    async with member(world, []) as other:
        return await other.committed([INPUT])


@pytest.mark.parametrize("seeks", [False, True])
@simulated(1, EXPIRY)
async def test_a_member_renews_an_offset_without_moving_it(world, monkeypatch, seeks):
    await write(world, b"1", b"2")
    async with member(world, []) as other:
        await other.commit({INPUT: 1})
    hook = (lambda _: consumer.seek(INPUT, 2)) if seeks else None
    async with member(world, auto_commit_ms=5000, on_assigned=hook, **MODERN) as consumer:
        await asyncio.sleep(65)
        # A process that is killed commits nothing at its end either.
        monkeypatch.setattr(consumer._open.committer, "_interval_ms", None)
    assert await committed_after_a_pause(world) == {INPUT: 1}


@simulated(1, EXPIRY)
async def test_short_runs_renew_their_offsets(world):
    await write(world, b"1")
    values = []
    for _ in range(3):
        async with member(world, auto_commit_ms=5000, until="end", **MODERN) as consumer:
            values += [each.value async for each in consumer]
        await asyncio.sleep(35)
    assert values == [b"1"]


async def export(world, topic, work_s=0, **options):
    """Run a short job in the classic protocol, and return the values that it has read."""
    options = {"auto_commit_ms": 5000, "until": "end", **options}
    async with member(world, topic, **options) as consumer:
        values = [each.value async for each in consumer]
        await asyncio.sleep(work_s)
    return values


@simulated(1, EXPIRY)
async def test_a_classic_group_keeps_a_quiet_offset_while_it_exports_another_topic(world):
    await world.create([1])
    await write(world, b"1")
    values = []
    for _ in range(4):
        values += await export(world, "in")
        await asyncio.sleep(25)
        await export(world, "t", work_s=3)
    assert values == [b"1"]


@pytest.mark.parametrize(
    ("fetch_ms", "other_group", "count"), [(500, "g", 1), (5000, "g", 2), (5000, "other", 1)]
)
@simulated(1, EXPIRY)
async def test_a_short_service_needs_a_fetch_or_its_own_group(world, fetch_ms, other_group, count):
    await world.create([1])
    await write(world, b"1")
    handled, options = [], {"group": "g", "start": "earliest", "fetch_max_wait_ms": fetch_ms}
    for _ in range(4):
        async with Service(handled.append, world.bootstrap, "in", **options):
            await asyncio.sleep(3)
        await asyncio.sleep(20)
        await export(world, "t", work_s=3, group=other_group)
    assert len(handled) == count


@pytest.mark.parametrize(
    "code", [ErrorCode.GROUP_AUTHORIZATION_FAILED, ErrorCode.UNKNOWN_MEMBER_ID]
)
@simulated(1)
async def test_a_refused_renewal_changes_no_result(world, monkeypatch, caplog, code):
    async def refuse(response):
        response.topics[0].partitions[0].error_code = code

    await write(world, b"1")
    await export(world, "in")
    caplog.clear()
    waiting = intercept(monkeypatch, OffsetCommitResponse, refuse)
    assert (await export(world, "in"), waiting) == ([], [])
    assert not [each for each in caplog.records if each.levelname != "INFO"]
    async with Admin(world.bootstrap) as admin:
        assert await admin.list_group_offsets("g") == {INPUT: 1}
        assert not (await admin.describe_group("g")).members


@simulated(1)
async def test_a_last_renewal_keeps_a_reset_between_its_requests(world, monkeypatch):
    async def reset(_):
        world.network.cut("app", "b1")
        await asyncio.sleep(10)  # The member's session expires.
        world.network.heal("app", "b1")
        await admin.alter_group_offsets("g", {INPUT: 0})

    await write(world, b"1")
    await export(world, "in")
    options = {"auto_commit_ms": 5000, "session_timeout_ms": 6000, "close_timeout_ms": 60_000}
    async with Admin(world.bootstrap) as admin:
        async with member(world, until="end", **options) as consumer:
            assert [each async for each in consumer] == []
            waiting = intercept(monkeypatch, OffsetFetchResponse, reset)
        assert (await admin.list_group_offsets("g"), waiting) == ({INPUT: 0}, [])


@pytest.mark.parametrize("stall_s", [3, 30])
@simulated(3)
async def test_a_stalled_renewal_leaves_time_to_leave_the_group(world, stall_s):
    await write(world, b"1")
    await export(world, "in")
    loop = asyncio.get_running_loop()
    async with (
        Admin(world.bootstrap) as admin,
        member(world, auto_commit_ms=5000, until="end") as consumer,
    ):
        assert [each async for each in consumer] == []
        coordinator = await consumer._open.committer.coordinator.node_id(loop.time() + 5)
        follower = next(each for each in world.nodes if each.settings.node_id != coordinator)
        follower.machine.process.stall(stall_s)
        began = loop.time()
        await consumer.close()
        assert loop.time() - began == pytest.approx(min(stall_s, 5), abs=0.5)
        await asyncio.sleep(15)  # The stalled replica is dropped, but no session expires.
        assert not (await admin.describe_group("g")).members


@pytest.mark.parametrize("protocol", ["classic", "consumer"])
@pytest.mark.parametrize(("round_trip_s", "limit_ms"), [(0.16, 1000), (2, 5000)])
@simulated(1)
async def test_a_renewal_on_a_slow_link_keeps_the_connection_for_leaving(
    world, caplog, protocol, round_trip_s, limit_ms
):
    await write(world, b"1")
    await export(world, "in")
    loop = asyncio.get_running_loop()
    options = {"auto_commit_ms": 5000, "until": "end", "group_protocol": protocol}
    async with member(world, close_timeout_ms=limit_ms, **options) as consumer:
        assert [each async for each in consumer] == []
        world.shape("b1", latency_s=round_trip_s / 2)
        caplog.clear()
        began = loop.time()
    assert loop.time() - began == pytest.approx(limit_ms / 4000 + round_trip_s, abs=0.05)
    assert not [each for each in caplog.records if each.levelname != "INFO"]
    world.shape("b1", latency_s=0)
    async with Admin(world.bootstrap) as admin:
        assert not (await admin.describe_group("g")).members


@simulated(1, EXPIRY)
async def test_a_busy_partition_does_not_keep_a_quiet_one_from_being_renewed(world):
    """This case comes from alpakka-kafka#699."""
    await world.create([1])
    await write(world, b"1")
    service = Service(id, world.bootstrap, "in", "t", **MODERN)
    async with service, Producer(world.bootstrap) as producer:
        for _ in range(70):
            await producer.send("t", b"busy")
            await asyncio.sleep(1)
    assert await committed_after_a_pause(world) == {INPUT: 1}


@pytest.mark.parametrize("by", ["commit", "transaction", "another owner"])
@simulated(1)
async def test_a_renewal_does_not_undo_a_newer_offset(world, monkeypatch, by):
    async def delay(_):
        is_renewing.set()
        await asyncio.sleep(20)

    is_renewing = asyncio.Event()
    await write(world, b"1", b"2")
    async with (
        Producer(world.bootstrap, transactional_id="x") as producer,
        member(world, auto_commit_ms=1000, session_timeout_ms=6000) as consumer,
        member(world, []) as other,
    ):
        await consumer.next_batch()
        await consumer.commit()
        intercept(monkeypatch, OffsetFetchResponse, delay)
        await is_renewing.wait()
        if by == "another owner":
            await lose_and_regain(consumer, monkeypatch)
        if by == "commit":
            await consumer.commit({INPUT: 2})
        else:
            async with producer.transaction():
                await producer.send_offsets(consumer if by == "transaction" else other, {INPUT: 2})
        await asyncio.sleep(30)
    assert await committed_after_a_pause(world) == {INPUT: 2}


@simulated(1, EXPIRY)
async def test_an_idle_service_keeps_reading_and_renews_its_offsets(world):
    handled = []
    await write(world, b"1")
    async with Service(handled.append, world.bootstrap, "in", consumer_timeout_ms=1000, **MODERN):
        await asyncio.sleep(10)
        await write(world, b"2")
        await asyncio.sleep(65)
    assert len(handled) == 2
    assert await committed_after_a_pause(world) == {INPUT: 2}


@simulated(1)
async def test_a_service_whose_reading_has_ended_fails(world):
    await write(world, b"1")
    service = Service(id, world.bootstrap, "in", group="g", stop_signals=())
    asyncio.get_running_loop().call_later(5, service._consumer.stop)
    with pytest.raises(ClientError, match="stopped reading"):
        await service.run()
    assert not service.health().healthy


@simulated(1, EXPIRY)
async def test_a_producer_keeps_its_order_after_the_broker_has_forgotten_it(world):
    async with Admin(world.bootstrap) as admin:
        await admin.create_topic(NewTopic("t", 1, configs={"cleanup.policy": "compact"}))
    values = [b"%100d" % number for number in range(30)]
    async with Producer(world.bootstrap, batch_bytes=1000) as producer:
        await producer.send("t", values[0], key=b"k")
        await asyncio.sleep(6)
        producer.post("t", b"The broker refuses the batch of this record, which has no key.")
        for value in values[1:]:
            producer.post("t", value, key=b"k")
        with pytest.raises(RecordsLost, match=r"^1 record"):
            await producer.flush()
    assert await world.stored() == values
