"""The simulated producer that writes the records (jobs) which a share group consumes.

It writes some jobs in non-transactional batches, and others in transactions that may abort.
"""

import asyncio
from contextlib import closing, suppress
from itertools import count
from typing import Final

from minikafka.protocol.errors import KafkaError
from minikafka.protocol.messages.produce import (
    PartitionProduceData,
    ProduceRequest,
    TopicProduceData,
)
from minikafka.records.builder import build_batch
from minikafka.runtime.clock import WallClock
from minikafka.sim.queues.context import POISON, QueueContext
from minikafka.sim.queues.parameters import JOBS
from minikafka.sim.transactions.client import Call, ProtocolClient, Route
from minikafka.sim.transactions.producer import TransactionalProducer

_PAUSE_S: Final = 0.3
_TRANSACTION_TIMEOUT_MS: Final = 60_000


class Feeder:
    """A simulated producer that writes records to the topic that a share group consumes.

    Failed writes are harmless, because the delivery checks take the list of records from the log,
    not from this producer.
    """

    def __init__(self, context: QueueContext) -> None:
        self._context = context
        self._random = context.cluster.loop.stream("feeder").random
        self._client = ProtocolClient(context.cluster, "feeder")
        self._numbers = count()

    async def run(self) -> None:
        """Produce records until the simulation stops injecting faults. No transaction is left open
        afterwards.
        """
        producer = TransactionalProducer(self._client, "feeder", 2, _TRANSACTION_TIMEOUT_MS)
        is_ready = False
        with closing(self._client):
            while not (self._context.faults_are_over and is_ready):
                try:
                    if not is_ready:
                        await producer.initialize()
                    is_ready = True
                    await (self._transact(producer) if self._random() < 0.4 else self._write())
                except KafkaError:
                    is_ready = False
                    await asyncio.sleep(_PAUSE_S)

    async def _transact(self, producer: TransactionalProducer) -> None:
        for _ in range(1 + int(self._random() * 2)):
            call = await producer.prepare_produce(JOBS, self._any_partition(), *self._jobs())
            await self._client.call(call)
            await self._write()
        await producer.end(commit=self._random() < 0.6)

    async def _write(self) -> None:
        index, now_ms = self._any_partition(), WallClock().now_ms()
        batch = build_batch([(now_ms, None, job.encode(), ()) for job in self._jobs()])
        data = TopicProduceData(
            name=JOBS, partition_data=[PartitionProduceData(index=index, records=batch)]
        )
        request = ProduceRequest(acks=1, topic_data=[data])
        with suppress(KafkaError):
            await self._client.call_at(
                self._client.leader_of(Route(JOBS, index)), Call(None, request, 12, lambda _: 0)
            )
        await asyncio.sleep(0.001 + _PAUSE_S * self._random())

    def _any_partition(self) -> int:
        return int(self._random() * len(self._context.queue.indexes()))

    def _jobs(self) -> list[str]:
        workload, random = self._context.workload, self._random
        size = 1 + int(random() * workload.batch_size)
        kinds = [POISON if random() < workload.poison_share else b"job" for _ in range(size)]
        return [f"{kind.decode()} {next(self._numbers)}" for kind in kinds]
