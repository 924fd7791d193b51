"""The doctor reports a leader that has no log, until the broker has created it."""

import errno

import pytest
from simulation.sdk_world import simulated

from minikafka.doctor import examine_cluster
from minikafka_client import Admin, NewTopic, Producer, Timeout

pytestmark = pytest.mark.usefixtures("quiet")
CODE = "leader-without-log"


async def findings(admin):
    report = await examine_cluster(admin, watch_s=0)
    return [each for each in report.findings if each.code == CODE]


@simulated("3", {})
async def test_leader_without_a_log_is_reported_and_recovers(world):
    for node in world.nodes:
        node.disk.fail("mkdir", "/data/orders-1", error=errno.ETIMEDOUT, times=None)
    async with Admin(world.bootstrap) as admin:
        with pytest.raises(Timeout, match="KAFKA_STORAGE_ERROR"):
            await admin.create_topic(NewTopic("orders", 3, 3), timeout_ms=2_000)
        (found,) = await findings(admin)
        assert found.subjects == ("orders-1",)
        for node in world.nodes:
            node.disk.heal()
        async with Producer(world.bootstrap) as producer:
            assert (await producer.send("orders", b"order", partition=1)).offset == 0
        assert await findings(admin) == []


@simulated("3", {})
async def test_log_that_appears_during_the_examination_is_not_reported(world):
    for node in world.nodes:
        node.disk.fail("mkdir", "/data/orders-0", error=errno.ETIMEDOUT)
    async with Admin(world.bootstrap) as admin:
        with pytest.raises(Timeout):  # The brokers try again after one second.
            await admin.create_topic(NewTopic("orders", 1, 3), timeout_ms=700)
        assert await findings(admin) == []
