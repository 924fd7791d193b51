"""A broker with its relay and its clients' processes, on which many cells run at once."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import ExitStack, asynccontextmanager, suppress
from itertools import count
from pathlib import Path

from harness.brokers.broker import RunningBroker
from harness.third_party.producer_pools import ProducerPool
from harness.waiting import WaitTimedOut, eventually

from long_runs.client_faults.application import (
    FILLER,
    INPUT,
    MAX_MESSAGE_BYTES,
    TRANSACTION_TIMEOUT_S,
    Application,
)
from long_runs.client_faults.cells import Cell, Twist
from long_runs.client_faults.injection import Injection
from long_runs.client_faults.relay import FaultyRelay
from long_runs.client_faults.verdict import INPUT_COUNT, Failure, Output, Result, failures
from minikafka_client import Admin, Consumer, NewTopic, Producer

_SETTINGS = {
    "auto.create.topics.enable": "false",
    "transaction.state.log.num.partitions": "1",
    "transaction.abort.timed.out.transaction.cleanup.interval.ms": "1000",
    "log.index.size.max.bytes": "4096",  # Each cell has a topic.
}
_CELL_TIMEOUT_S = 80


class Stage:
    def __init__(
        self, broker: RunningBroker, relay: FaultyRelay, admin: Admin, processes: ExitStack
    ) -> None:
        self._broker, self._relay, self._admin, self._processes = broker, relay, admin, processes
        self._pools: dict[str, ProducerPool] = {}
        self._numbers = count()

    async def run(self, cell: Cell) -> Result:
        if cell.twist is Twist.PAUSE:  # The pause must not hit other cells.
            with self._start_pool(cell.client) as pool:
                return await self._run_in(pool, cell)
        if cell.client not in self._pools:
            self._pools[cell.client] = self._processes.enter_context(self._start_pool(cell.client))
        return await self._run_in(self._pools[cell.client], cell)

    def _start_pool(self, client: str) -> ProducerPool:
        return ProducerPool(client, self._relay.bootstrap, INPUT.topic)

    async def _run_in(self, pool: ProducerPool, cell: Cell) -> Result:
        name = f"cell-{next(self._numbers)}"
        configs = {"max.message.bytes": str(MAX_MESSAGE_BYTES)}
        await self._admin.create_topic(NewTopic(name, partitions=1, configs=configs))
        injection = self._relay.injections[name] = Injection(cell, pool.pause)
        application = Application(name, injection, pool, self._admin)
        history, found = application.history, set()
        with suppress(TimeoutError):
            async with asyncio.timeout(_CELL_TIMEOUT_S):
                await application.run()
        await injection.release()
        if cell.request is not None and not injection.has_happened.is_set():
            found.add(Failure.STALLED)
        if not history.has_finished:
            await application.close()  # Its last transaction can then time out.
        if not await self._transactions_end(name):
            found.add(Failure.HANGING)
        elif history.has_finished and cell.loop.is_transactional:
            await application.check_offset(INPUT_COUNT)
        visible = await self._read(name)
        if history.has_finished:
            await application.close()
        found.update(failures(cell, history, visible))
        return Result(cell, frozenset(found), visible, history.producer_count, injection.trace)

    async def _transactions_end(self, topic: str) -> bool:
        """Wait until the topic has no open transaction, and return whether that happens in time."""
        try:
            await eventually(
                lambda: self._admin.describe_producers((topic, 0)),
                lambda producers: all(each.transaction_start_offset < 0 for each in producers),
                timeout_s=2 * TRANSACTION_TIMEOUT_S,
                interval_s=0.2,
            )
        except WaitTimedOut:
            return False
        return True

    async def _read(self, topic: str) -> list[Output]:
        async with Consumer(
            self._broker.bootstrap,
            topic,
            start="earliest",
            until="end",
            isolation_level="read_committed",
            fetch_max_wait_ms=50,
        ) as consumer:
            values = [(record.value or b"").decode().rstrip(FILLER) async for record in consumer]
        return [Output(*map(int, value.split(":"))) for value in values if value]


@asynccontextmanager
async def open_stage(directory: Path, version: int) -> AsyncIterator[Stage]:
    """Start a broker whose `transaction.version` is `version`, and write the inputs."""
    with RunningBroker(directory, _SETTINGS) as broker:
        async with Admin(broker.bootstrap) as admin, FaultyRelay(broker) as relay:
            if version == 1:
                await admin.update_features({"transaction.version": 1}, downgrade=True)
            await admin.create_topic(NewTopic(INPUT.topic, partitions=1))
            # The transaction and the query also create the coordinators' topics.
            producer = Producer(broker.bootstrap, transactional_id=INPUT.topic)
            async with producer, producer.transaction():
                for number in range(INPUT_COUNT):
                    await producer.send(INPUT.topic, b"%d" % number)
            await admin.list_group_offsets(INPUT.topic)
            with ExitStack() as processes:
                yield Stage(broker, relay, admin, processes)
        broker.assert_alive()
