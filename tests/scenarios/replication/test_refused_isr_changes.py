"""Tests what a leader does when the controller does not accept a follower into the ISR."""

import asyncio

import pytest
from harness.brokers.replicated import run_scenario
from scenarios.replication.replication_scenarios import isr, start_cluster

from minikafka.protocol.errors import ErrorCode


async def propose_follower(world):
    """Make the leader propose broker 3 to a slow controller, and return the leader's replica."""
    await start_cluster(world)
    world.nodes[3].crash()
    world.change(isr=[1, 2])
    await world.produce(1, b"a")
    world.controller_delay_s = 1.0
    await world.nodes[3].start()
    leader = world.nodes[1].partition()
    await world.until(lambda: leader.pending_isr is not None)
    return leader


@pytest.mark.parametrize(
    ("refusal", "expected"),
    [
        (ErrorCode.INELIGIBLE_REPLICA, ErrorCode.NONE),
        # An earlier attempt may have succeeded, so the follower may be in the ISR.
        (ErrorCode.INVALID_UPDATE_VERSION, ErrorCode.REQUEST_TIMED_OUT),
    ],
)
def test_produce_waits_for_a_proposed_follower_until_it_is_definitely_refused(refusal, expected):
    async def scenario(world):
        await propose_follower(world)
        world.refusals = [refusal]
        world.nodes[3].crash()
        world.fence(3)
        waiting = asyncio.ensure_future(world.produce(1, b"b", timeout_ms=4000))
        await asyncio.sleep(1.9)
        assert not waiting.done()
        await asyncio.sleep(0.2)
        assert waiting.done() == (expected == ErrorCode.NONE)
        assert (await waiting)[0] == expected

    run_scenario(scenario, 0)


def test_retried_proposal_does_not_admit_a_follower_that_has_lost_its_records():
    async def scenario(world):
        leader, follower = await propose_follower(world), world.nodes[3]
        world.refusals = [ErrorCode.UNKNOWN_SERVER_ERROR]
        follower.crash()
        follower.disk.mount().replace(f"/data/orders-0/{0:020d}.log", b"")
        world.loop.network.link("b1", "b3").latency_s = 0.05
        await follower.start()
        await world.until(lambda: leader.followers[3].broker_epoch == follower.broker_epoch)
        follower.machine.pause()
        await world.until(lambda: len(world.controller_log) == 2)
        assert (follower.values(), isr(world)) == ([], [1, 2])
        follower.machine.resume()
        await world.until(lambda: isr(world) == [1, 2, 3])
        assert follower.values() == [b"a"]

    run_scenario(scenario, 0)
