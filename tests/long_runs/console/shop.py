"""Fills a cluster with sample data: a small shop's topics, consumers and an open transaction."""

import asyncio
import json
import math
from collections.abc import Iterator
from contextlib import AsyncExitStack, closing, contextmanager
from itertools import count

from minikafka.runtime.threads import result_of
from minikafka.testing import Cluster
from minikafka.testing.client_loop import ClientLoop
from minikafka_client import Admin, Consumer, NewTopic, Producer

ITEMS = ("espresso", "flat white", "croissant", "green tea", "cardamom bun")


@contextmanager
def shop(cluster: Cluster) -> Iterator[None]:
    """Keep producing and consuming orders. `payments` has transactions in every state."""
    clients = AsyncExitStack()
    with closing(ClientLoop()) as loop:
        consumers, producer = result_of(loop.submit(lambda: _open(cluster.bootstrap, clients)))
        running = [loop.submit(lambda: _order(producer))]
        running += [loop.submit(lambda each=each: _read(*each)) for each in consumers]
        try:
            yield
        finally:
            for each in running:
                each.cancel()
            result_of(loop.submit(clients.aclose))


async def _open(
    bootstrap: str, clients: AsyncExitStack
) -> tuple[list[tuple[Consumer, float]], Producer]:
    enter = clients.enter_async_context
    admin = await enter(Admin(bootstrap))
    await admin.create_topic(NewTopic("orders", 3, configs={"retention.ms": 86_400_000}))
    await admin.create_topic(NewTopic("payments", 1))
    await admin.create_topic(NewTopic("customers", 6, configs={"cleanup.policy": "compact"}))
    await admin.alter_client_quotas({"user": "reports"}, {"consumer_byte_rate": 5e6})
    await admin.upsert_scram_credential("reports", "SCRAM-SHA-512", "reports-secret")
    await _pay(await enter(Producer(bootstrap, transactional_id="till-1", **_LONG)))
    consumers = []
    for group, name, pause_s in (("billing", 1, 0), ("billing", 2, 0), ("shipping", 1, 0.09)):
        consumer = Consumer(
            bootstrap,
            "orders",
            group=group,
            group_protocol="consumer" if group == "billing" else "classic",
            client_id=f"{group}-{name}",
            start="earliest",
            auto_commit_ms=300,
            close_timeout_ms=500,
        )
        consumers.append((await enter(consumer), pause_s))
    # The pictures stop brokers, so the last orders may never arrive.
    orders = Producer(bootstrap, close_timeout_ms=500, on_failure=lambda *_: None)
    return consumers, await enter(orders)


_LONG = {"transaction_timeout_ms": 900_000, "close_timeout_ms": 500}


async def _pay(till: Producer) -> None:
    for number, end in enumerate((till.commit_transaction, till.abort_transaction, None)):
        await till.begin_transaction()
        for part in range(2):
            payment = {"order": 2 * number + part, "cents": 350 + 70 * part}
            await till.send("payments", json.dumps(payment).encode(), key=b"card-7")
        if end is not None:
            await end()


async def _order(producer: Producer) -> None:
    for number in count():
        order = {"order": number, "item": ITEMS[number % 5], "customer": 9007199254740993 + number}
        key, headers = b"table-%d" % (number % 12), [("trace", b"%08x" % (number * 2654435761))]
        producer.post("orders", json.dumps(order).encode(), key=key, headers=headers)
        await asyncio.sleep(1 / (13 + 6 * math.sin(number / 35)))


async def _read(consumer: Consumer, pause_s: float) -> None:
    async for _ in consumer:
        await asyncio.sleep(pause_s)
