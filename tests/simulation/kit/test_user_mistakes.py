"""The simulation finds common mistakes in a service, and passes the corrected services."""

import asyncio
import re
from functools import partial

import pytest

from minikafka.testing.simulation import simulate
from minikafka_client import Consumer, Producer, run

ORDERS = [b"%d" % number for number in range(30)]
GROUP = {"group": "billing", "start": "earliest", "session_timeout_ms": 6000}
DEFAULT_SEEDS = range(20)


async def place_orders(sim, *services):
    await sim.create_topic("orders")
    for service in services:
        sim.start_service(service)
    async with Producer(sim.bootstrap) as producer:
        async for order in sim.with_faults(ORDERS):
            producer.post("orders", order, key=order)
    await sim.wait_until_consumed("billing", "orders")


async def unawaited_send(sim, corrected):
    async def billing():
        async def bill(order):
            sent = producer.send("invoices", order.value, key=order.key)
            if corrected:
                await sent

        async with Producer(sim.bootstrap) as producer:
            await run(bill, sim.bootstrap, "orders", **GROUP)

    await sim.create_topic("invoices")
    await place_orders(sim, billing)
    assert {each.value for each in await sim.records("invoices")} == set(ORDERS), "wrong bills"


async def early_commit(sim, corrected):
    billed = set()

    async def billing():
        async with Consumer(sim.bootstrap, "orders", auto_commit_ms=None, **GROUP) as consumer:
            async for order in consumer:
                if not corrected:
                    await consumer.commit()
                await asyncio.sleep(0.001)
                billed.add(order.value)
                if corrected:
                    await consumer.commit()

    await place_orders(sim, billing)
    assert billed == set(ORDERS), "wrong bills"


async def not_idempotent(sim, corrected):
    charges = []

    async def charge(order):
        if not (corrected and order.value in charges):
            charges.append(order.value)

    await place_orders(sim, partial(run, charge, sim.bootstrap, "orders", **GROUP))
    assert sorted(charges) == sorted(ORDERS), "wrong bills"


async def check_then_write(sim, corrected):
    charges = []

    async def charge(order):
        await asyncio.sleep(0.01)
        if order.value not in charges:
            await asyncio.sleep(0.01)
            if not (corrected and order.value in charges):  # This stands for a unique constraint.
                charges.append(order.value)

    billing = partial(run, charge, sim.bootstrap, "orders", **GROUP)
    await place_orders(sim, billing, billing)
    assert sorted(charges) == sorted(ORDERS), "wrong bills"


MISTAKES = (unawaited_send, early_commit, not_idempotent, check_then_write)


@pytest.mark.parametrize("scenario", MISTAKES)
def test_the_default_seeds_find_the_mistake(scenario):
    def run_seeds():
        for seed in DEFAULT_SEEDS:
            simulate(partial(scenario, corrected=False), seed=seed)

    with pytest.raises(AssertionError, match="wrong bills"):
        run_seeds()


@pytest.mark.parametrize("scenario", MISTAKES)
def test_the_corrected_service_passes(kafka_simulation, scenario):
    timeline = kafka_simulation(partial(scenario, corrected=True))
    assert re.search(r"-\d: commits orders-\d at \d", timeline)
    if scenario is check_then_write:
        assert re.search(r"freezes at test_user_mistakes.py:\d+.* until its partitions", timeline)
