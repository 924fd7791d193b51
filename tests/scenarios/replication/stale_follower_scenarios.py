"""Scenarios in which a consumer fetches from a follower that cannot serve it.

See docs/design/replication.md#consumers-of-followers.
"""

import asyncio
import errno

from harness.brokers.replicated import World
from scenarios.replication.replication_scenarios import fetch, isr, start_cluster

from minikafka.protocol.errors import ErrorCode
from minikafka.records.batch import read_header
from minikafka.records.builder import build_batch

NONE, ELSEWHERE = ErrorCode.NONE, ErrorCode.NOT_LEADER_OR_FOLLOWER
DEBUGGING = {"replica_id": -2}


async def codes(world: World, node_id: int, offsets: range, **fields: object) -> list[int]:
    return [(await fetch(world, node_id, offset, **fields)).error_code for offset in offsets]


async def fall_behind(world: World) -> None:
    """Cut broker 2 off from the leader, which then commits one more record without it."""
    await world.until(lambda: world.nodes[2].partition().high_watermark == 2)
    world.loop.network.cut("b1", "b2")
    await world.produce(1, b"late")
    await world.until(lambda: 2 not in world.nodes[2].partition().isr)


async def stale_follower_serves_its_backlog_and_then_names_the_leader(world: World) -> None:
    await start_cluster(world)
    await world.produce(1, b"a", b"b")
    await world.until(lambda: world.nodes[2].partition().high_watermark == 2)
    assert await codes(world, 2, range(4)) == [NONE, NONE, NONE, ELSEWHERE]
    await fall_behind(world)
    assert await codes(world, 2, range(4)) == [NONE, NONE, ELSEWHERE, ELSEWHERE]
    assert await codes(world, 2, range(2, 3), current_leader_epoch=0) == [ELSEWHERE]
    own_answers = await codes(world, 2, range(2, 4), replica=DEBUGGING)
    assert own_answers == [NONE, ErrorCode.OFFSET_OUT_OF_RANGE]
    assert await codes(world, 1, range(3, 5)) == [NONE, ErrorCode.OFFSET_OUT_OF_RANGE]

    began_s = world.loop.now
    answer = await fetch(world, 2, 3, rack="r2", max_wait_ms=500)
    assert (answer.error_code, answer.preferred_read_replica) == (NONE, 1)
    assert world.loop.now - began_s >= 0.5, "a redirect must not let a consumer spin"
    world.change(leader=-1)
    await world.until(lambda: world.nodes[2].partition().leader == -1)
    assert await codes(world, 2, range(1, 3), rack="r2") == [NONE, ELSEWHERE]


async def waiting_consumer_leaves_a_follower_that_drops_out_of_the_isr(world: World) -> None:
    await start_cluster(world)
    await world.produce(1, b"a", b"b")
    waiting = asyncio.ensure_future(fetch(world, 2, 2, max_wait_ms=50_000))
    await fall_behind(world)
    await world.until(waiting.done, within_s=1)
    assert waiting.result().error_code == ELSEWHERE


async def stale_follower_does_not_hold_a_consumer_at_an_open_transaction(world: World) -> None:
    await start_cluster(world)
    await world.produce(1, b"a")
    fields = {"producer_id": 7, "producer_epoch": 0, "base_sequence": 0, "transactional": True}
    batch = memoryview(bytearray(build_batch([(0, None, b"open", ())], **fields)))
    world.nodes[1].partition().append(batch, read_header(batch), 1, 0)
    world.change(isr=isr(world))  # This wakes the followers' fetches.
    await fall_behind(world)
    assert await codes(world, 2, range(2), isolation_level=0) == [NONE, NONE]
    assert await codes(world, 2, range(2), isolation_level=1) == [NONE, ELSEWHERE]


async def offline_replica_sends_consumers_to_its_successor(world: World) -> None:
    await start_cluster(world)
    former = world.nodes[1]
    former.replicas.storage_failed(former.partition(), OSError(errno.EIO, "I/O error"))
    assert await codes(world, 1, range(1)) == [ErrorCode.KAFKA_STORAGE_ERROR]
    world.change(leader=2, isr=[2, 3])
    await world.until(lambda: world.nodes[2].partition().is_leader)
    assert await codes(world, 1, range(1)) == [ELSEWHERE]
    assert await codes(world, 1, range(1), replica=DEBUGGING) == [ErrorCode.KAFKA_STORAGE_ERROR]


async def follower_leaves_a_consumers_epoch_to_the_leader(world: World) -> None:
    """Nothing has been written in the current epoch, so only the leader's log has it."""
    await start_cluster(world)
    await world.produce(1, b"a", b"b")
    await world.until(lambda: world.nodes[3].partition().high_watermark == 2)
    world.change(leader=2)
    await world.until(lambda: world.nodes[3].partition().leader == 2)
    for known in 0, 1:
        assert (await fetch(world, 3, 1, last_fetched_epoch=known)).records
    assert await codes(world, 3, range(2), last_fetched_epoch=8) == [ELSEWHERE] * 2
    assert await codes(world, 2, range(1), last_fetched_epoch=8) == [ErrorCode.OFFSET_OUT_OF_RANGE]
    own_answers = await codes(world, 3, range(1), last_fetched_epoch=8, replica=DEBUGGING)
    assert own_answers == [ErrorCode.OFFSET_OUT_OF_RANGE]

    await world.produce(2, b"c")
    assert await codes(world, 3, range(2, 4), last_fetched_epoch=0) == [NONE, ELSEWHERE]
    assert (await fetch(world, 2, 3, last_fetched_epoch=0)).diverging_epoch.end_offset == 2


async def lagging_leader_reports_its_epochs_start_and_keeps_its_consumers(world: World) -> None:
    """The high watermark waits for broker 1, which is down but still in the ISR."""
    await start_cluster(world)
    await world.produce(1, b"a")
    await world.until(lambda: world.nodes[2].partition().high_watermark == 1)
    world.loop.network.cut("b1", "b3")
    for producer_id in 7, 8:
        fields = {"producer_epoch": 0, "base_sequence": 0, "transactional": True}
        built = build_batch([(0, None, b"open", ())], producer_id=producer_id, **fields)
        batch = memoryview(bytearray(built))
        world.nodes[1].partition().append(batch, read_header(batch), 1, 0)
    await world.until(lambda: world.nodes[2].partition().log.log_end_offset == 3)
    world.nodes[1].crash()
    world.change(leader=2)
    await world.until(lambda: world.nodes[3].partition().log.log_end_offset == 3)
    await asyncio.sleep(1)
    answer = await fetch(world, 2, 0, rack="r3")
    assert (answer.high_watermark, answer.last_stable_offset) == (3, 1)
    assert (answer.preferred_read_replica, read_header(answer.records).next_offset) == (-1, 1)
    assert (await fetch(world, 2, 1)).records == b""
    assert (await fetch(world, 2, 1, replica=DEBUGGING)).high_watermark == 1
    assert world.nodes[3].partition().high_watermark <= 1
    world.change(isr=[2, 3])
    await world.until(lambda: world.nodes[2].partition().high_watermark == 3)
    assert (await fetch(world, 2, 0, rack="r3")).preferred_read_replica == 3


async def lagging_leader_below_min_isr_lets_consumers_wait(world: World) -> None:
    """Broker 2 has an acknowledged record, but has not learned that it is committed."""
    await start_cluster(world, min_insync_replicas="2")
    await world.produce(1, b"a")
    world.loop.network.cut("b1", "b2")
    for node_id in 1, 3:
        world.nodes[node_id].crash()
        world.fence(node_id)
    world.change(leader=2, isr=[2])
    await world.until(lambda: world.nodes[2].partition().high_watermark_lags)
    for level in 0, 1:
        # With the raised end, brod would skip the record, and kafka-go could fail.
        for version, end in (10, 0), (11, 1):
            began_s = world.loop.now
            found = await fetch(
                world, 2, 0, isolation_level=level, max_wait_ms=500, at_most=version
            )
            assert world.loop.now - began_s >= 0.5
            assert (found.error_code, found.records) == (NONE, b"")
            assert (found.high_watermark, found.last_stable_offset) == (end, end)
    waiting = asyncio.ensure_future(fetch(world, 2, 0, isolation_level=1, max_wait_ms=30_000))
    await world.nodes[3].start()
    assert (await waiting).records


SCENARIOS = [
    stale_follower_serves_its_backlog_and_then_names_the_leader,
    waiting_consumer_leaves_a_follower_that_drops_out_of_the_isr,
    stale_follower_does_not_hold_a_consumer_at_an_open_transaction,
    offline_replica_sends_consumers_to_its_successor,
    follower_leaves_a_consumers_epoch_to_the_leader,
    lagging_leader_reports_its_epochs_start_and_keeps_its_consumers,
    lagging_leader_below_min_isr_lets_consumers_wait,
]
