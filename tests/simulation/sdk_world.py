"""Runs a test of the SDK against simulated brokers, in virtual time."""

import asyncio
from functools import partial
from inspect import signature

from minikafka.sim.cluster.topologies import TOPOLOGIES, make_nodes
from minikafka.sim.loop import simulation
from minikafka_client import Admin, Consumer, NewTopic
from minikafka_client.cluster import Cluster

SETTINGS = {
    "offsets.topic.num.partitions": "1",
    "transaction.state.log.num.partitions": "1",
    "group.initial.rebalance.delay.ms": "0",
    # A test chooses its replication. The defaults are in quorum/test_default_replication.py.
    "default.replication.factor": "1",
    "min.insync.replicas": "1",
}
SINGLE_COPY = {
    "offsets.topic.replication.factor": "1",
    "transaction.state.log.replication.factor": "1",
    "transaction.state.log.min.isr": "1",
}


class World:
    """Simulated brokers, and their links to the machine that runs the test."""

    def __init__(self, loop, brokers, settings, racks, dynamic_voters=False):
        self.network = loop.network
        settings = SETTINGS | (SINGLE_COPY if brokers == 1 else {}) | settings
        plans = TOPOLOGIES[str(brokers)]
        self.nodes = make_nodes(
            loop, plans, settings, racks=racks, dynamic_voters=dynamic_voters, users=["app"]
        )
        self.bootstrap = ",".join(
            node.address for node, plan in zip(self.nodes, plans, strict=True) if plan.is_broker
        )

    async def start(self):
        for node in self.nodes:
            node.start()
        for node in self.nodes:
            while not node.is_serving:  # noqa: ASYNC110  # The time is virtual.
                await asyncio.sleep(0.1)

    async def create(self, *replicas):
        async with Admin(self.bootstrap) as admin:
            await admin.create_topic(NewTopic("t", assignments=dict(enumerate(replicas))))

    async def stored(self):
        """Return the committed values of the topic, ordered by partition and offset."""
        options = {"start": "earliest", "isolation_level": "read_committed"}
        async with Consumer(self.bootstrap, "t", **options) as consumer:
            records = [each async for each in consumer.records(500)]
        return [each.value for each in sorted(records, key=lambda each: each.partition)]

    def shape(self, machine, **properties):
        for link in (self.network.link("app", machine), self.network.link(machine, "app")):
            for name, value in properties.items():
                setattr(link, name, value)


def simulated(brokers, settings=None, *, racks=False, dynamic_voters=False):
    """Run an async test on a simulated machine, with a `World` as its first argument."""

    def decorate(test):
        def run(**arguments):
            with simulation(1, limit_s=600) as loop:
                world = World(loop, brokers, settings or {}, racks, dynamic_voters)
                outcome = loop.create_future()

                async def main():
                    asyncio.current_task().add_done_callback(outcome.set_result)
                    await test(world, **arguments)

                async def scenario():
                    await world.start()
                    loop.machine("app").start(main)
                    (await outcome).result()

                loop.run_until_complete(scenario())
                assert not loop.errors

        run.__signature__ = signature(partial(test, None))
        return run

    return decorate


def intercept(monkeypatch, kind, *handlers):
    """Pass each of the next responses of type `kind` to one handler, which may change it or raise.

    Produce responses cannot be intercepted. Return the list of the handlers that have yet to run.
    """
    ask, waiting = Cluster.ask, list(handlers)

    async def intercepted(*args, **options):
        response = await ask(*args, **options)
        if waiting and isinstance(response, kind):
            await waiting.pop(0)(response)
        return response

    monkeypatch.setattr(Cluster, "ask", intercepted)
    return waiting


def refuse(code):
    """Return a handler for `intercept` that sets the top-level error code of a response."""

    async def handler(response):
        response.error_code = code

    return handler
