"""Connections, leaders and topics that come and go leave nothing behind in a node."""

import asyncio
import gc

import pytest
from harness import census
from simulation.full_nodes import ASSIGNMENTS, active_controller, run_only

from minikafka.server.replication.fetch import fetch_session
from minikafka_client import Admin, Consumer, NewTopic, Producer

SETTINGS = {
    "broker.heartbeat.interval.ms": "500",
    "broker.session.timeout.ms": "2000",
    "group.initial.rebalance.delay.ms": "0",
    "log.segment.delete.delay.ms": "100",
    "max.incremental.fetch.session.cache.slots": "3",
    "quota.window.num": "2",
    "replica.socket.timeout.ms": "2000",
}
MAY_GROW = {
    "Api": "Each API is loaded once.",
    "Dispatcher._apis": "Each API is loaded once.",
    "Channel._headers": "A connection keeps one for each version of an API that it has used.",
    "BrokerServices.encoded_topics": "It keeps a few variants of the existing topics.",
    "LeaderEpochs._": "A log stores its epochs until their records are deleted.",
    "RequestTimedOut": "The last connection to each peer keeps its error.",
    "Turns._started": "It is cleared when it has a crowd's size.",
}


@pytest.fixture(autouse=True)
def _without_collector():
    gc.freeze()  # The census then skips the objects of other tests.
    gc.disable()
    yield
    gc.enable()
    gc.unfreeze()


async def churn(cluster, name):
    """Use a new topic from new clients, across a failover, and delete it."""
    async with Admin(cluster.bootstrap) as admin, Producer(cluster.bootstrap) as producer:
        await admin.create_topic(NewTopic(name, assignments=ASSIGNMENTS))
        options = {"group_id": name, "auto_offset_reset": "earliest"}
        async with Consumer(cluster.bootstrap, **options) as consumer:
            await consumer.subscribe([name])
            await producer.send(name, b"before")
            await anext(aiter(consumer))
            await consumer.commit()
        deposed = active_controller(cluster)
        await isolate(cluster, f"b{deposed}")
        assert active_controller(cluster) != deposed
        await asyncio.gather(*(producer.send(name, b"v", partition=each) for each in ASSIGNMENTS))
        await admin.delete_group(name)
        await admin.delete_topic(name)
    await asyncio.sleep(2)


async def isolate(cluster, name):
    network, others = cluster.loop.network, sorted({"b1", "b2", "b3"} - {name})
    for other in others:
        network.cut(name, other)
    await asyncio.sleep(7)
    for other in others:
        network.heal(name, other)
    await asyncio.sleep(5)


@pytest.mark.slow
def test_churn_leaves_no_cycles_and_no_growing_tables(monkeypatch):
    monkeypatch.setattr(fetch_session, "IDLE_EVICTION_MS", 2000)
    counts, cycles = [], {}

    async def scenario(cluster, *_):
        census.cycles()
        for number in range(5):
            await churn(cluster, f"topic-{number}")
            cycles.update(census.cycles())
            counts.append(census.tables())

    run_only(scenario, SETTINGS)
    names = [name for name in counts[-1] if not name.startswith(tuple(MAY_GROW))]
    series = {name: [each[name] for each in counts] for name in names}
    growing = {name: sizes for name, sizes in series.items() if sizes == sorted(set(sizes))}
    cycles.pop("minikafka.runtime.tasks.Scope", None)  # It belongs to the closed clients.
    assert not cycles
    assert not growing, str(growing)
