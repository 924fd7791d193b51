"""A closing member keeps trying to leave its group, but only while that can succeed."""

import asyncio

import pytest
from simulation.sdk.test_sdk_commit_races import member, write
from simulation.sdk_world import SINGLE_COPY, intercept, refuse, simulated

from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages.consumer_group_heartbeat import ConsumerGroupHeartbeatResponse
from minikafka.protocol.messages.leave_group import LeaveGroupResponse
from minikafka.sim.transport import SimTransport
from minikafka_client import Admin, ShareConsumer
from minikafka_client.cluster import COORDINATOR

every_kind = pytest.mark.parametrize("kind", ["classic", "consumer", "share"])
SHARE_STATE = {
    "share.coordinator.state.topic.num.partitions": "1",
    "share.coordinator.state.topic.replication.factor": "1",
    "share.coordinator.state.topic.min.isr": "1",
}


def create(world, kind, **options):
    if kind == "share":
        return ShareConsumer(world.bootstrap, "in", group="g", start="earliest", **options)
    return member(world, group_protocol=kind, **options)


async def joined(world, kind, **options):
    await write(world, b"1")
    consumer = create(world, kind, **options)
    await consumer.start()
    await anext(aiter(consumer))
    return consumer


async def members(world, kind):
    async with Admin(world.bootstrap) as admin:
        describe = admin.describe_share_group if kind == "share" else admin.describe_group
        return (await describe("g")).members


async def coordinator(world):
    async with Admin(world.bootstrap) as admin:
        leader = (await admin.describe_topic("__consumer_offsets")).partitions[0].leader
    return next(each for each in world.nodes if each.settings.node_id == leader)


async def seconds_to_close(consumer, limit_ms=None):
    now = asyncio.get_running_loop().time
    began = now()
    await consumer.close(limit_ms)
    return now() - began


def drop_silently(monkeypatch, consumer, which="coordinator"):
    """Discard what the consumer writes to its present connections, as a gateway can."""
    channels = consumer._runtime.cluster._connections._channels
    dead = [
        each._transport for key, each in channels.items() if which == "all" or key <= COORDINATOR
    ]
    send = SimTransport.write
    monkeypatch.setattr(SimTransport, "write", lambda self, data: self in dead or send(self, data))


@every_kind
@pytest.mark.parametrize("which", ["coordinator", "all"])
@simulated(3, SHARE_STATE)
async def test_a_member_leaves_although_its_connection_is_dead(world, monkeypatch, kind, which):
    consumer = await joined(world, kind)
    drop_silently(monkeypatch, consumer, which)
    assert await seconds_to_close(consumer) > 2
    assert not await members(world, kind)


@pytest.mark.parametrize("kind", ["classic", "consumer"])
@pytest.mark.parametrize("is_finished", [False, True], ids=["renewal", "commit"])
@simulated(1)
async def test_offsets_on_a_dead_connection_leave_time_to_leave(
    world, monkeypatch, kind, is_finished
):
    """The final commit's case comes from Dekaf#3387."""
    consumer = await joined(world, kind, auto_commit_ms=60_000)
    assert not await consumer.poll(timeout_ms=100)
    if not is_finished:
        await consumer.commit()
    drop_silently(monkeypatch, consumer)
    await consumer.close()
    assert not await members(world, kind)


@every_kind
@pytest.mark.parametrize(("is_connected", "limit_ms"), [(False, 5000), (True, 1600)])
@simulated(1, SHARE_STATE)
async def test_a_slow_link_is_not_taken_for_a_dead_one(world, caplog, kind, is_connected, limit_ms):
    world.shape("b1", latency_s=0.5)
    consumer = await joined(world, kind)
    if not is_connected:
        consumer._runtime.cluster.connected(COORDINATOR - 1).close()
    await consumer.close(limit_ms)
    assert "could not leave" not in caplog.text
    assert not await members(world, kind)


@every_kind
@pytest.mark.parametrize("fault", ["kill", "power cut", "pause"])
@simulated(3, SHARE_STATE)
async def test_a_member_leaves_after_its_coordinator_has_failed(world, kind, fault):
    """This case comes from kafka-go#1215."""
    consumer = await joined(world, kind)
    machine = (await coordinator(world)).machine
    if fault == "pause":
        machine.pause()
    else:
        machine.crash(power=fault == "power cut")
    assert await seconds_to_close(consumer, 25_000) < 23
    assert not await members(world, kind)


@every_kind
@simulated(1, SHARE_STATE)
async def test_a_member_that_closes_while_it_joins_leaves(world, kind):
    """This case comes from KAFKA-17116."""
    await (await joined(world, kind)).close()
    world.shape("b1", latency_s=0.05)
    for step in range(12):
        async with create(world, kind):
            await asyncio.sleep(step * 0.07)
        assert not await members(world, kind)


@pytest.mark.parametrize("is_blocked", [False, True])
@pytest.mark.parametrize(
    ("kind", "response"),
    [("classic", LeaveGroupResponse), ("consumer", ConsumerGroupHeartbeatResponse)],
)
@simulated(1)
async def test_close_raises_the_error_of_on_revoked_if_leaving_runs_out_of_time(
    world, monkeypatch, caplog, kind, response, is_blocked
):
    def save_results(partitions):
        raise ValueError("the results were not saved")

    consumer = await joined(world, kind, on_revoked=save_results)
    loading = refuse(ErrorCode.COORDINATOR_LOAD_IN_PROGRESS)
    intercept(monkeypatch, response, *[lambda _: asyncio.sleep(9)] * is_blocked, *[loading] * 99)
    with pytest.raises(ValueError, match="not saved"):
        await consumer.close()
    assert ("COORDINATOR_LOAD_IN_PROGRESS" in caplog.text) != is_blocked


@simulated(1)
async def test_a_member_that_the_group_no_longer_knows_has_left(world, monkeypatch, caplog):
    consumer = await joined(world, "classic")
    intercept(monkeypatch, LeaveGroupResponse, *[refuse(ErrorCode.UNKNOWN_MEMBER_ID)] * 2)
    await consumer.close()
    assert "could not leave" not in caplog.text


@every_kind
@simulated(1, {"offsets.topic.replication.factor": "3"})
async def test_a_consumer_that_never_found_a_coordinator_does_not_try(world, kind):
    await write(world, b"1")
    async with create(world, kind) as consumer:
        await asyncio.sleep(1)
        assert await seconds_to_close(consumer, 20_000) < 0.1


@every_kind
@simulated(1, SHARE_STATE)
async def test_leaving_ends_as_soon_as_no_broker_answers(world, caplog, kind):
    consumer = await joined(world, kind)
    world.nodes[0].machine.crash(power=False)
    assert await seconds_to_close(consumer, 20_000) < 1
    assert "could not leave" in caplog.text


@pytest.mark.parametrize(("kind", "session_s"), [("classic", 10), ("consumer", 45), ("share", 45)])
@pytest.mark.parametrize("limit_s", [5, 120])
@simulated(3, SINGLE_COPY | SHARE_STATE)
async def test_leaving_ends_at_the_limit_or_the_session_timeout(world, kind, session_s, limit_s):
    options = {"session_timeout_ms": session_s * 1000} if kind == "classic" else {}
    consumer = await joined(world, kind, **options)
    (await coordinator(world)).machine.crash(power=False)
    seconds = await seconds_to_close(consumer, limit_s * 1000)
    assert seconds == pytest.approx(min(limit_s, session_s), abs=0.5)


@pytest.mark.parametrize("outage_s", [2, 100])
@simulated(1, SHARE_STATE)
async def test_a_stopped_worker_leaves_after_an_outage(world, outage_s):
    worker = await joined(world, "share")
    world.nodes[0].machine.crash(power=False)
    worker.stop()
    await asyncio.sleep(outage_s)
    await world.start()
    await asyncio.sleep(10)
    assert not await members(world, "share")
    await worker.close()


@simulated(1, SHARE_STATE)
async def test_close_does_not_wait_for_the_attempt_that_stop_has_begun(world, monkeypatch):
    worker = await joined(world, "share")
    drop_silently(monkeypatch, worker)
    worker.stop()
    await asyncio.sleep(1)
    await worker.close()
    assert not await members(world, "share")


@simulated(1, SHARE_STATE)
async def test_a_worker_that_has_no_time_to_leave_says_so(world, caplog):
    await (await joined(world, "share")).close(0)
    assert "could not leave" in caplog.text


@simulated(1, SHARE_STATE)
async def test_a_worker_joins_and_leaves_over_a_round_trip_of_three_seconds(world):
    """Its first heartbeat needs four round trips, including the lookup and the handshake."""
    world.shape("b1", latency_s=1.5)
    async with asyncio.timeout(120):
        worker = await joined(world, "share")
    await worker.close()
    assert not await members(world, "share")
