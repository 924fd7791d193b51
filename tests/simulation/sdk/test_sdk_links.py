"""Tests the SDK in virtual time on slow and uneven links, and when its knowledge is outdated."""

import asyncio
from collections import Counter

import pytest
from simulation.sdk_world import simulated

from minikafka.sim.cluster.topologies import SASL_PORT
from minikafka_client import Admin, ClientError, Consumer, NewTopic, Producer


@simulated(3)
async def test_clients_leave_a_broker_that_is_cut_off_from_its_peers(world):
    await world.create([1, 2, 3])
    address = world.nodes[0].address
    async with (
        Producer(address) as producer,
        Consumer(address, "t", start="earliest") as consumer,
        Consumer(address, "t", group="g", start="earliest") as member,
        Admin(address) as admin,
    ):
        await producer.send("t", b"before")
        for reader in (consumer, member):
            assert (await reader.next_batch(10_000)).values() == [b"before"]
        for peer in ("b2", "b3"):
            world.network.cut("b1", peer)
        async with asyncio.timeout(30):
            sent = producer.send("t", b"during")
            leader = 1
            while leader == 1:
                await asyncio.sleep(1)
                leader = (await admin.describe_topic("t")).partitions[0].leader
            assert (await sent).offset == 1
            for reader in (consumer, member):
                assert (await reader.next_batch(30_000)).values() == [b"during"]
            await member.commit()
        await asyncio.sleep(6)
        requests = producer.metrics()["request-total"]
        await asyncio.sleep(11)
        assert producer.metrics()["request-total"] == requests, "an idle client must stay quiet"


@simulated(1)
async def test_slow_transfers_are_not_repeated_but_silence_times_out(world):
    await world.create(*[[1]] * 4)
    world.shape("b1", bandwidth=160_000)
    async with Producer(world.bootstrap, request_timeout_ms=4000) as producer:
        await producer.send_many("t", [bytes(900_000)] * 4)
        assert producer.metrics()["record-retry-total"] == 0
        options = {"start": "earliest", "request_timeout_ms": 4000}
        async with Consumer(world.bootstrap, "t", **options) as consumer, asyncio.timeout(30):
            for _ in range(4):
                assert (await consumer.next_batch(30_000)).values() == [bytes(900_000)]
        world.network.cut("app", "b1")
        sent = producer.send("t", bytes(900_000))
        await asyncio.sleep(5)
        assert producer.metrics()["record-retry-total"] == 1
        world.network.heal("app", "b1")
        await sent


@simulated(1)
async def test_an_upload_whose_progress_is_invisible_gets_more_time(world):
    await world.create([1])
    world.shape("b1", bandwidth=40_000)
    async with Producer(world.bootstrap, request_timeout_ms=3000) as producer:
        assert (await producer.send("t", bytes(200_000))).offset == 0


@simulated(3)
async def test_clients_start_over_a_long_round_trip(world):
    await world.create([1, 2, 3])
    for machine in ("b1", "b2", "b3"):
        world.shape(machine, latency_s=0.75)
    login = {"sasl_mechanism": "PLAIN", "sasl_username": "app", "sasl_password": "app"}
    async with (
        Producer(
            f"b1:{SASL_PORT}", transactional_id="x", security_protocol="SASL_PLAINTEXT", **login
        ) as producer,
        producer.transaction(),
    ):
        assert (await producer.send("t", b"far")).offset == 0
    async with Consumer(
        f"b1:{SASL_PORT}",
        "t",
        group="g",
        start="earliest",
        security_protocol="SASL_PLAINTEXT",
        **login,
    ) as consumer:
        assert (await consumer.next_batch(60_000)).values() == [b"far"]


@pytest.mark.parametrize("authenticates", [False, True])
@pytest.mark.parametrize("protocol", ["classic", "consumer"])
@simulated(1)
async def test_a_member_joins_and_stays_over_a_round_trip_of_four_seconds(
    world, protocol, authenticates
):
    await world.create([1])
    async with Producer(world.bootstrap) as producer:
        await producer.send("t", b"far")
    world.shape("b1", latency_s=2)
    address, options = world.bootstrap, {"group": "g", "group_protocol": protocol}
    if authenticates:
        login = {"sasl_mechanism": "PLAIN", "sasl_username": "app", "sasl_password": "app"}
        address = f"b1:{SASL_PORT}"
        options |= login | {"security_protocol": "SASL_PLAINTEXT", "connect_timeout_ms": 30_000}
    async with Consumer(address, "t", **options) as consumer:
        assert (await consumer.next_batch(150_000)).values() == [b"far"]
        member = consumer.group_metadata()
        world.network.reset("app", "b1")
        await asyncio.sleep(100)
        assert (consumer.group_metadata(), consumer.metrics()["rebalance-total"]) == (member, 1)
        world.shape("b1", latency_s=0)


@simulated(3)
async def test_keyless_records_do_not_prefer_a_slow_broker(world):
    await world.create([1], [2], [3])
    world.shape("b1", latency_s=0.05)
    async with Producer(world.bootstrap) as producer:
        assert {(await producer.send("t", b"")).partition for _ in range(3)} == {0, 1, 2}
        sent = []
        for _ in range(400):
            sent.append(producer.send("t", bytes(20)))
            await asyncio.sleep(0.005)
        counts = Counter([(await each).partition for each in sent])
    assert all(110 < counts[partition] < 155 for partition in range(3)), counts


@pytest.mark.parametrize("after_s", [0, 0.05])
@simulated(3)
async def test_a_producer_survives_the_cancellation_of_its_tasks_in_a_failover(world, after_s):
    await world.create([1, 2, 3])
    async with Producer(world.bootstrap, delivery_timeout_ms=30_000) as producer:
        await producer.send("t", b"before")
        world.nodes[0].crash(False)
        sent = producer.send("t", b"during")
        await asyncio.sleep(after_s)
        cancel_client_tasks()
        assert (await sent).offset == 1


@simulated(3)
async def test_a_commit_whose_task_is_cancelled_says_so(world):
    await world.create([1])
    async with Producer(world.bootstrap, transactional_id="x") as producer:
        await producer.begin_transaction()
        await producer.send("t", b"")
        for node in world.nodes:
            node.machine.pause()
        asyncio.get_running_loop().call_later(1, cancel_client_tasks)
        with pytest.raises(ClientError, match=r"may or may not be committed.*was cancelled"):
            await producer.commit_transaction()


def cancel_client_tasks():
    tasks = [task for task in asyncio.all_tasks() if "minikafka-client/" in task.get_name()]
    assert tasks
    for task in sorted(tasks, key=asyncio.Task.get_name):
        task.cancel()


@simulated(1)
async def test_a_recreated_topic_is_ready_although_a_broker_described_its_predecessor(world):
    async with Admin(world.bootstrap) as admin:
        await admin.create_topic(NewTopic("t", 3))
        outdated, describe = [admin._cluster.topics["t"]], admin._cluster.topic
        await admin.delete_topic("t")

        async def describe_with_lag(*arguments):
            return outdated.pop() if outdated else await describe(*arguments)

        admin._cluster.topic = describe_with_lag
        created = await admin.create_topic(NewTopic("t", 1), timeout_ms=10_000)
        assert (created.partitions, outdated) == (1, [])
