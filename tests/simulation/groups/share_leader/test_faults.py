"""Tests share partitions in virtual time while workers and brokers fail and offsets change.

Some tests cover bugs of Apache Kafka 4.3 that minikafka does not reproduce.
"""

import asyncio
import logging
from functools import partial
from random import Random
from uuid import UUID

import pytest
from harness.injection import inject
from harness.protocol.share_worker import ACCEPT, RELEASE, queue_scenario
from harness.waiting import eventually

from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages.find_coordinator import FindCoordinatorRequest
from minikafka.protocol.messages.share_fetch import FetchPartition, FetchTopic
from minikafka.protocol.messages.share_group_heartbeat import ShareGroupHeartbeatRequest
from minikafka.protocol.messages.streams_group_heartbeat import (
    StreamsGroupHeartbeatRequest,
    Subtopology,
    Topology,
)
from minikafka.server.broker_services.share.led_partition import LedSharePartition
from minikafka.server.broker_services.share.persister import Persister
from minikafka_client import NewTopic, Producer, ResourceType, TopicPartition

REPLICATED = {
    "share.coordinator.state.topic.replication.factor": "3",
    "share.coordinator.state.topic.min.isr": "2",
}
STATE = TopicPartition("__share_group_state", 0)


def services_of(node):
    return node.broker._server._services


def now():
    return asyncio.get_running_loop().time()


async def restart(node):
    node.crash(power=False)
    node.start()
    await asyncio.sleep(20)


@queue_scenario(simulated="1")
async def test_start_offset_is_stored_by_the_first_fetch(queue, world):
    await queue.create(start_offset=-1)
    await queue.put(3)
    assert await (await queue.worker()).fetch() == []
    await queue.put(2)
    await restart(world.nodes[0])
    assert await (await queue.worker()).take() == [(3, 4, 1)]


@queue_scenario(simulated="1")
async def test_reset_by_duration_without_matching_records_starts_at_the_end(queue, world):
    await queue.create(start_offset=-1, auto_offset_reset="by_duration:PT1M0.5S")
    await queue.put(3)
    await asyncio.sleep(61)
    worker = await queue.worker()
    assert (await worker.fetch(), worker.partitions[0].error_code) == ([], ErrorCode.NONE)
    await queue.put(1)
    assert await worker.take() == [(3, 3, 1)]


@queue_scenario(simulated="1")
async def test_reset_by_duration_reports_a_record_that_the_lookup_cannot_read(queue, world):
    await queue.create(start_offset=-1, auto_offset_reset="by_duration:PT1H")
    async with Producer(queue.bootstrap, compression="gzip") as producer:
        await producer.send(queue.name, bytes(2000))
    limit = "max.decompressed.message.bytes"
    await world.admin.alter_configs(ResourceType.TOPIC, queue.name, {limit: 1000})
    worker = await queue.worker()
    assert (await worker.fetch(), worker.partitions[0].error_code) == ([], ErrorCode.INVALID_RECORD)
    await world.admin.alter_configs(ResourceType.TOPIC, queue.name, {limit: 3000})
    assert await worker.take() == [(0, 0, 1)]


@queue_scenario(simulated="1")
async def test_altered_offsets_take_effect_while_an_old_worker_is_connected(queue, world):
    await queue.create()
    await queue.put(5)
    former = await queue.worker()
    await former.take()
    await former.acknowledge((0, 4, ACCEPT))
    await queue.initialize(2, state_epoch=1)
    assert await (await queue.worker()).fetch() == [(2, 4, 1)]
    await queue.initialize(4, state_epoch=2)
    await asyncio.sleep(6)
    assert await former.fetch() == [(4, 4, 1)]


@queue_scenario(simulated="1")
async def test_expiry_of_an_old_lock_does_not_change_a_reinitialized_state(queue, world):
    await queue.create(record_lock_duration_ms=1000)
    await queue.put(5)
    former = await queue.worker()
    await former.take()
    await former.acknowledge((0, 3, ACCEPT))
    await queue.initialize(0, state_epoch=1)
    await asyncio.sleep(2)
    assert await queue.finished() == 0


@queue_scenario(simulated="1")
async def test_stale_write_does_not_move_the_start_offset_back(queue, world):
    await queue.create()
    assert await queue.store(12, delivery_complete_count=0) == ErrorCode.NONE
    assert await queue.store(5, (7, 8, 2, 1), delivery_complete_count=2) == ErrorCode.NONE
    assert await queue.finished() == 12


@queue_scenario(simulated="1")
async def test_stale_write_does_not_lower_the_count_of_finished_records(queue, world):
    await queue.create()
    assert await queue.store(5, (7, 8, 2, 1), delivery_complete_count=2) == ErrorCode.NONE
    for start in (5, -1):
        assert await queue.store(start, (7, 7, 2, 1), delivery_complete_count=1) == ErrorCode.NONE
        assert await queue.finished() == 7


@queue_scenario(simulated="1")
async def test_release_wakes_a_waiting_worker_but_not_a_disconnected_one(queue, world):
    await queue.create()
    await queue.put(1)
    holder, gone, waiting = [await queue.worker() for _ in range(3)]
    await holder.take()
    fetches = [asyncio.create_task(w.fetch(max_wait_ms=20_000)) for w in (waiting, gone)]
    await asyncio.sleep(1)
    fetches[1].cancel()
    gone.channel.close()
    await asyncio.sleep(1)
    async with asyncio.timeout(1):
        await holder.acknowledge((0, 0, RELEASE))
        assert await fetches[0] == [(0, 0, 2)]


@queue_scenario(simulated="1")
async def test_workers_that_wait_take_turns(queue, world):
    async def work(worker):
        while True:
            if await worker.fetch(max_wait_ms=20_000):
                served.append(worker.member_id)

    await queue.create()
    served = []
    tasks = [asyncio.create_task(work(await queue.worker())) for _ in range(3)]
    for _ in range(6):
        await asyncio.sleep(0.5)
        await queue.put(1)
    await asyncio.sleep(0.5)
    for task in tasks:
        task.cancel()
    assert (len(set(served)), served[:3]) == (3, served[3:])


@queue_scenario(simulated="1")
async def test_deleted_records_are_not_delivered_and_count_as_finished(queue, world):
    await queue.create()
    await queue.put(10)
    await world.admin.delete_records({world.first: 4})
    assert await (await queue.worker()).fetch() == [(4, 9, 1)]
    assert await queue.finished() == 4


@queue_scenario(simulated="1")
async def test_unknown_partitions_fail_individually_and_too_many_end_the_session(queue, world):
    await queue.create()
    await queue.put(1)
    await world.admin.create_partitions(world.name, 2)
    worker = await queue.worker()
    await worker.fetch(partitions=(1,))  # This partition has no share state.
    assert worker.partitions[0].error_code == ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
    unknown = FetchTopic(topic_id=UUID(int=7), partitions=[FetchPartition()])
    await worker.fetch(topics=[unknown])
    assert await worker.fetch(batch_size=0) == [(0, 0, 1)]
    assert sorted(each.error_code for each in worker.partitions) == [
        ErrorCode.NONE,
        ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
        ErrorCode.UNKNOWN_TOPIC_ID,
    ]
    await worker.fetch(share_acquire_mode=2)
    assert worker.response.error_code == ErrorCode.INVALID_REQUEST
    await worker.fetch(partitions=range(2, 1002))
    assert await worker.acknowledge() == ErrorCode.SHARE_SESSION_NOT_FOUND


@queue_scenario(simulated="1")
async def test_fetch_skips_a_long_aborted_transaction(queue, world):
    await queue.create(isolation_level="read_committed")
    async with Producer(world.bootstrap, transactional_id=world.name) as producer:
        await producer.begin_transaction()
        for _ in range(5):
            await producer.send_many(world.name, [b"a", b"b"], partition=0)
        await producer.abort_transaction()
    await asyncio.sleep(1)
    await queue.put(1)  # It follows the abort marker, which has offset 10.
    worker = await queue.worker()
    async with asyncio.timeout(1):
        assert await worker.fetch(max_records=1, max_wait_ms=20_000) == [(11, 11, 1)]


@queue_scenario(simulated="1")
async def test_state_of_disconnected_workers_and_deleted_topics_is_freed(queue, world):
    await queue.create()
    await queue.put(1)
    worker, services = await queue.worker(), services_of(world.nodes[0])
    await worker.take()
    worker.channel.close()
    await asyncio.sleep(1)
    manager = services.share.partitions
    assert (manager.sessions.sessions, manager.led) == ({}, {})
    assert services.replicas.partition(world.name, 0).watchers == {}
    worker = await queue.worker()
    assert await worker.take() == [(0, 0, 2)]
    await world.admin.delete_topic(world.name)
    await asyncio.sleep(1)
    assert await worker.acknowledge((0, 0, ACCEPT)) == ErrorCode.UNKNOWN_TOPIC_ID
    assert [each.shard.states for each in services.share_coordinators.contexts()] == [{}]
    assert manager.led == {}


@queue_scenario(simulated="1")
async def test_locks_expire_when_the_age_clock_jumps(queue, world):
    await queue.create()
    await queue.put(1)
    worker, node = await queue.worker(), world.nodes[0]

    def jump(by_ms):
        node.loop.post(node.machine.process, services_of(node).age_clock.jump, by_ms)

    await worker.take()
    jump(20_000)
    assert await worker.fetch() == []
    jump(10_000)
    assert await worker.fetch() == [(0, 0, 2)]


@queue_scenario(simulated="1", settings={"quota.window.num": "3"})
async def test_a_worker_over_its_quota_waits_and_loses_no_delivery(queue, world):
    await queue.create()
    await queue.put(*[500] * 8)  # 5 kB each
    await world.admin.alter_client_quotas({"client-id": "worker"}, {"consumer_byte_rate": 2000})
    await asyncio.sleep(1)
    worker, began, acks = await queue.worker(), now(), []
    for first in range(0, 4000, 500):
        assert await worker.fetch(*acks) == [(first, first + 499, 1)]
        acks = [(first, first + 499, ACCEPT)]
    assert now() - began > 8


@queue_scenario(simulated="1")
async def test_share_fetch_is_rejected_when_the_feature_is_disabled(queue, world):
    await queue.create()
    await world.admin.update_features({"share.version": 0}, downgrade=True)
    await asyncio.sleep(1)
    worker = await queue.worker()
    await worker.fetch()
    assert worker.response.error_code == ErrorCode.UNSUPPORTED_VERSION


@queue_scenario(
    simulated="1",
    settings={
        "share.coordinator.snapshot.update.records.per.snapshot": "3",
        "share.coordinator.state.topic.prune.interval.ms": "1000",
    },
)
async def test_state_is_complete_after_the_log_is_pruned(queue, world):
    await queue.create()
    await queue.put(20)
    worker = await queue.worker()
    await worker.take()
    for offset in range(1, 20, 2):
        assert await worker.acknowledge((offset, offset, ACCEPT)) == ErrorCode.NONE
    await asyncio.sleep(2)
    assert (await world.admin.list_offsets({STATE: -2}))[STATE].offset == 8
    await restart(world.nodes[0])
    assert await (await queue.worker()).take() == [(n, n, 1) for n in range(0, 20, 2)]


async def create_queue_away_from_coordinator(queue, world):
    """Create a queue of ten records with no replica on its share coordinator's node.

    Return the partition's leader, the coordinator and the third node.
    """
    coordinator = (await queue.coordinator()).node_id
    others = [each for each in (1, 2, 3) if each != coordinator]
    await queue.create(NewTopic(world.name, assignments={0: others}))
    await queue.put(10)
    nodes = [world.nodes[each - 1] for each in (others[0], coordinator, others[1])]
    queue.bootstrap = nodes[2].address
    return nodes


@queue_scenario(simulated="3", settings=REPLICATED)
async def test_old_leader_redirects_to_the_new_leader_which_resumes_delivery(queue, world):
    await create_queue_away_from_coordinator(queue, world)
    worker = await queue.worker()
    await worker.take()
    assert (
        await worker.acknowledge((0, 1, ACCEPT), (2, 2, RELEASE), (5, 6, ACCEPT)) == ErrorCode.NONE
    )
    assert await worker.take() == [(2, 2, 2)]
    waiting = asyncio.create_task(worker.fetch(max_wait_ms=50_000))
    (partition,) = (await world.admin.describe_topic(world.name)).partitions.values()
    await world.admin.alter_partition_reassignments({world.first: partition.replicas[1:]})
    async with asyncio.timeout(10):
        await waiting
    (answer,) = worker.partitions
    assert answer.error_code == ErrorCode.NOT_LEADER_OR_FOLLOWER
    assert answer.current_leader.leader_id == partition.replicas[1]
    assert [each.node_id for each in worker.response.node_endpoints] == [partition.replicas[1]]
    assert await worker.acknowledge((3, 3, ACCEPT)) == ErrorCode.NOT_LEADER_OR_FOLLOWER
    await asyncio.sleep(1)
    assert await (await queue.worker()).take() == [(2, 2, 2), (3, 4, 1), (7, 9, 1)]


@queue_scenario(simulated="3", settings=REPLICATED)
async def test_an_acknowledgement_waits_for_the_next_coordinator(queue, world):
    _, coordinator, _ = await create_queue_away_from_coordinator(queue, world)
    worker = await queue.worker()
    await worker.take()
    coordinator.crash(power=False)
    assert await worker.acknowledge((0, 4, ACCEPT)) == ErrorCode.NONE
    assert await queue.finished() == 5
    assert await worker.acknowledge((5, 9, ACCEPT)) == ErrorCode.NONE


@queue_scenario(simulated="3")
async def test_no_new_records_are_delivered_while_the_coordinator_is_down(queue, world):
    _, coordinator, _ = await create_queue_away_from_coordinator(queue, world)
    worker, other = await queue.worker(), await queue.worker()
    await queue.configure(record_lock_duration_ms=60_000)
    await worker.take()
    coordinator.crash(power=False)
    assert await worker.acknowledge((0, 4, ACCEPT)) == ErrorCode.COORDINATOR_NOT_AVAILABLE
    await queue.put(1)
    assert await other.fetch() == []
    coordinator.start()
    assert await other.take() == [(10, 10, 1)]
    await eventually(queue.finished, lambda count: count == 5)
    assert await worker.acknowledge((5, 9, ACCEPT)) == ErrorCode.NONE


@queue_scenario(simulated="1")
async def test_extreme_numbers_in_requests_are_handled(queue, world):
    await queue.create(record_lock_duration_ms=1000)
    await queue.put(*[7] * 30)
    random, worker = Random(1), await queue.worker()
    numbers = (-(2**31), -1, 0, 1, 3, 500, 2**31 - 1)
    await worker.take(max_records=1)
    for _ in range(300):
        offsets = sorted(random.choices((-(2**63), -1, 2**63 - 1, *range(0, 210, 7)), k=2))
        acks = [(*offsets, random.choices((-128, 0, 1, 2, 3, 4), k=random.choice((0, 1, 1, 8))))]
        fields = ("max_records", "batch_size", "min_bytes", "max_bytes")
        await worker.fetch(
            *acks[: random.randrange(2)],
            max_wait_ms=random.choice(numbers[:-1]),
            share_acquire_mode=random.randrange(2),
            **{name: random.choice(numbers) for name in fields},
        )
        assert worker.response.error_code == ErrorCode.NONE
        for each in worker.partitions:
            assert each.error_code == ErrorCode.NONE
            assert each.acknowledge_error_code in (
                ErrorCode.NONE,
                ErrorCode.INVALID_REQUEST,
                ErrorCode.INVALID_RECORD_STATE,
            )
            assert all(0 <= r.first_offset <= r.last_offset < 210 for r in each.acquired_records)


@queue_scenario(simulated="1")
async def test_the_log_names_members_that_time_out(queue, world, caplog):
    caplog.set_level(logging.INFO)
    await queue.create()
    await queue.ask(FindCoordinatorRequest(coordinator_keys=["any"]))
    topology = Topology(subtopologies=[Subtopology(subtopology_id="0", source_topics=[queue.name])])
    joins = (
        ShareGroupHeartbeatRequest(
            group_id="g", member_id="m", subscribed_topic_names=[queue.name]
        ),
        StreamsGroupHeartbeatRequest(
            group_id="app",
            member_id="m",
            process_id="p",
            rebalance_timeout_ms=100_000,
            topology=topology,
            active_tasks=[],
            standby_tasks=[],
            warmup_tasks=[],
        ),
    )
    for join in joins:
        await eventually(partial(queue.ask, join), lambda response: not response.error_code)
    await asyncio.sleep(60)
    told = [line for line in caplog.messages if "its session has timed out" in line]
    assert [line.partition(" at /")[0] for line in told] == [
        "group g: member m",
        "group app: member m",
    ]


@pytest.mark.parametrize(
    ("owner", "name"),
    [(Persister, "read"), (Persister, "_take_result"), (LedSharePartition, "_loaded")],
)
@queue_scenario(simulated="1")
async def test_share_partition_recovers_from_an_exception(queue, world, monkeypatch, owner, name):
    await queue.create()
    await queue.put(3)
    fault = inject(monkeypatch, owner, name, times=1)
    assert await (await queue.worker()).take() == [(0, 2, 1)]
    assert fault.count == 1


@pytest.mark.usefixtures("expected_loop_errors")
@queue_scenario(simulated="1")
async def test_share_partition_recovers_from_an_exception_in_a_retry(queue, world, monkeypatch):
    await queue.create()
    await queue.put(3)
    inject(monkeypatch, Persister, "_take_result", times=1)
    in_retry = inject(monkeypatch, Persister, "_send", when=lambda _, call: call.backoff, times=1)
    assert await (await queue.worker()).take() == [(0, 2, 1)]
    assert in_retry.count == 1
    errors = asyncio.get_running_loop().errors
    assert len(errors) == 1  # The timer reports its exception too.
    errors.clear()
