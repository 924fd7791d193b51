"""A node with a full disk gives up only the roles that it cannot fulfil, and takes them back."""

import asyncio
import errno

import pytest
from simulation.full_nodes import (
    ASSIGNMENTS,
    WRITES,
    active_controller,
    assert_readable,
    longest_wait_s,
    partitions,
    run,
)

from minikafka.operations import Survey, cluster_health
from minikafka.server.metadata.directory_ids import NO_SPACE
from minikafka.server.node import assignments_manager
from minikafka.sim.cluster.watcher import partitions_of
from minikafka.sim.combined.storage_faults import PLENTY_BYTES, WITHIN_RESERVE_BYTES, leave_free
from minikafka.sim.device import Fault
from minikafka_client import Consumer, DeliveryTimeout, NewTopic, Producer, TopicPartition

pytestmark = pytest.mark.usefixtures("quiet")


@pytest.mark.parametrize("is_active", [True, False], ids=["active controller", "other voter"])
@pytest.mark.parametrize("lack", ["reserve", "no byte", "quota"])
def test_one_full_node_pauses_writes_briefly(lack, is_active):
    async def scenario(cluster, producer, admin):
        active = active_controller(cluster)
        node = cluster.nodes[full := active if is_active else active % 3 + 1]
        if lack == "quota":  # The free space does not announce these failures.
            node.disk.faults += [Fault(op, "/", errno.EDQUOT, 0, None) for op in WRITES]
        else:
            leave_free(node, WITHIN_RESERVE_BYTES if lack == "reserve" else 0)
        assert await longest_wait_s(producer) < 3
        assert not any(full in each.isr for each in partitions(cluster))
        assert (active_controller(cluster) != active) == (is_active and lack != "reserve")
        async with Producer(node.address) as only_this_node:
            assert await longest_wait_s(only_this_node, rounds=1) < 1

    run(scenario)


def test_node_at_its_reserve_keeps_its_other_roles():
    async def scenario(cluster, producer, admin):
        await admin.create_topic(NewTopic("alone", assignments={0: [1]}))
        await producer.send("alone", b"kept")
        leave_free(cluster.nodes[1], WITHIN_RESERVE_BYTES)
        await asyncio.sleep(2)
        await admin.create_topic(NewTopic("new", assignments=ASSIGNMENTS))
        assert await longest_wait_s(producer, rounds=2, topic="new") < 3
        async with Consumer(
            cluster.bootstrap, group_id="g", auto_offset_reset="earliest"
        ) as reader:
            reader.assign([TopicPartition("alone", 0)])
            assert (await anext(aiter(reader))).value == b"kept"
        assert len(partitions(cluster, "__consumer_offsets")[0].isr) == 3

    run(scenario)


def test_full_replica_returns_to_an_isr_that_needs_it():
    async def scenario(cluster, producer, admin):
        leave_free(cluster.nodes[1], WITHIN_RESERVE_BYTES)
        await longest_wait_s(producer)
        cluster.nodes[2].crash(power=False)
        await longest_wait_s(producer, rounds=1)
        assert [sorted(each.isr) for each in partitions(cluster)] == 3 * [[1, 3]]
        cluster.nodes[2].start()

    run(scenario)


@pytest.mark.parametrize(
    ("topology", "apart_s"), [("1", 0), ("3", 0), ("3", 3), ("1+3", 0), ("1+3", 3)]
)
def test_records_stay_readable_when_no_broker_has_a_byte(topology, apart_s):
    async def scenario(cluster, producer, admin):
        for broker_id in cluster.metadata.image.brokers:
            leave_free(cluster.nodes[broker_id], 0)
            await asyncio.sleep(apart_s)
        await asyncio.sleep(12)  # This is longer than a broker's session.
        await assert_readable(cluster)

    run(scenario, topology=topology)


def test_isr_of_one_is_stable_and_readable_when_all_disks_fill():
    async def scenario(cluster, producer, admin):
        for node in cluster.nodes.values():
            leave_free(node, WITHIN_RESERVE_BYTES)
        await asyncio.sleep(3)
        settled = partitions(cluster)
        assert [len(each.isr) for each in settled] == [1, 1, 1]
        await asyncio.sleep(8)
        await assert_readable(cluster)
        assert partitions(cluster) == settled

    run(scenario, {"min.insync.replicas": "1", "leader.imbalance.check.interval.seconds": "1"})


@pytest.mark.parametrize("topology", ["1+3", "3+3"])
def test_full_dedicated_controller_is_not_healthy(topology):
    async def scenario(cluster, producer, admin):
        node = cluster.nodes[full := active_controller(cluster)]
        for free_bytes, wait_s, lagging in (0, 4, [full]), (PLENTY_BYTES, 3, []):
            leave_free(node, free_bytes)
            await asyncio.sleep(wait_s)
            health = await cluster_health(Survey(admin))
            assert (health.is_healthy, health.lagging_voters) == (not lagging, lagging)

    run(scenario, topology=topology)


def test_disk_that_reports_space_but_refuses_writes_is_not_healthy():
    async def scenario(cluster, producer, admin):
        cluster.nodes[1].disk.faults += [Fault(op, "/", errno.ENOSPC, 0, None) for op in WRITES]
        await asyncio.sleep(3)
        assert (await cluster_health(Survey(admin))).full_log_dirs

    run(scenario, topology="1")


def test_flush_ends_without_a_timeout_when_its_records_expire_at_its_deadline():
    async def scenario(cluster, producer, admin):
        leave_free(cluster.nodes[1], WITHIN_RESERVE_BYTES)
        await asyncio.sleep(2)
        async with Producer(
            cluster.bootstrap, delivery_timeout_ms=2000, request_timeout_ms=1000
        ) as late:
            sent = late.send("t", b"v")
            await late.flush()
            with pytest.raises(DeliveryTimeout):
                await sent

    run(scenario, topology="1")


def test_restarted_node_takes_its_replicas_back():
    async def scenario(cluster, producer, admin):
        leave_free(node := cluster.nodes[1], WITHIN_RESERVE_BYTES)
        await longest_wait_s(producer)
        assert all(NO_SPACE in each.directories for each in partitions(cluster))
        node.crash(power=False)
        leave_free(node, PLENTY_BYTES)
        await asyncio.sleep(1)
        node.start()

    run(scenario)


def test_replicas_that_fill_together_keep_the_minimum_isr(monkeypatch):
    async def scenario(cluster, producer, admin):
        epochs = [each.partition_epoch for each in partitions(cluster)]
        for node in cluster.nodes.values():
            leave_free(node, WITHIN_RESERVE_BYTES)
        await asyncio.sleep(4)
        assert [len(each.isr) for each in partitions(cluster)] == [2, 2, 2]
        assert [each.partition_epoch - 1 for each in partitions(cluster)] == epochs

    monkeypatch.setattr(assignments_manager, "_MAX_JITTER_S", 0.0001)
    run(scenario)


def test_voter_stays_out_until_the_metadata_that_it_lacks_fits():
    async def scenario(cluster, producer, admin):
        node = cluster.nodes[active_controller(cluster) % 3 + 1]
        leave_free(node, 140_000)
        entity = dict.fromkeys(("user", "client-id"), "x" * 30_000)
        keys = ("producer_byte_rate", "consumer_byte_rate", "request_percentage")
        await admin.alter_client_quotas(entity, dict.fromkeys(keys, 1))  # One batch of 180 KB.
        await asyncio.sleep(1)
        for _ in range(4000):
            assert not node.broker.quorum.node.can_write
            await asyncio.sleep(0.0005)
        assert node.broker.quorum.image.client_quotas

    run(scenario)


def test_transaction_commits_after_followers_have_stopped_storing_records():
    async def scenario(cluster, producer, admin):
        async with (
            Producer(cluster.bootstrap, transactional_id="x") as writer,
            writer.transaction(),
        ):
            await writer.send("t", b"last", partition=0)
            for node in cluster.nodes.values():
                leave_free(node, 300_000)
            await asyncio.sleep(2)
        await asyncio.sleep(1)
        for node in cluster.nodes.values():
            (replica,) = (each for each in partitions_of(node.broker) if each.name == "t-0")
            assert replica.high_watermark == 3

    run(
        scenario,
        {"minikafka.disk.reserve.bytes": "1000000", "transaction.state.log.num.partitions": "1"},
    )
