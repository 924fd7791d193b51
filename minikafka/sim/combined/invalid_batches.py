"""Sends compressed batches that have a correct header and CRC, but records that nobody can read."""

from contextlib import closing
from itertools import cycle
from typing import Final

from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.protocol.messages import produce
from minikafka.records import batch as batches
from minikafka.records.builder import build_batch
from minikafka.records.compression import Codec, compress
from minikafka.records.varint import varint
from minikafka.runtime.clock import WallClock
from minikafka.sim.cluster.cluster import RECOVERY_TIMEOUT_S
from minikafka.sim.combined.ledger import MAIN
from minikafka.sim.combined.world import World
from minikafka.sim.runner import Part
from minikafka.sim.transactions.client import Call, ProtocolClient

REFUSED: Final = "a leader refuses records that cannot be read"


class InvalidBatches(Part):
    """This follows the audit. It does nothing unless the run has the part "compression"."""

    def __init__(self, world: World) -> None:
        self._world = world

    async def check(self) -> None:
        world = self._world
        # After a part has turned the checkers off, `world.image` is stale.
        if "compression" in world.parts and world.loop.watch is not None:
            world.loop.watch = None  # The ledger could not parse a batch that was accepted.
            task = world.loop.machine("faulty producer").start(self._send_all)
            await world.cluster.within(RECOVERY_TIMEOUT_S, [task], f"{REFUSED}, but a client waits")

    async def _send_all(self) -> None:
        record = build_batch([(0, b"key", b"value", ())])[batches.HEADER_BYTES :]
        await self._send("a truncated record", record[:-1])
        is_compacted = "compact" in self._world.image.topic_configs(MAIN).get("cleanup.policy", "")
        if is_compacted or not self._world.emulates_kafka:
            await self._send("a wrong record length", varint(len(record)) + record[1:])

    async def _send(self, defect: str, record: bytes) -> None:
        data = [produce.PartitionProduceData(index=0, records=_compressed_batch(record))]
        topic = produce.TopicProduceData(name=MAIN, partition_data=data)
        call = Call(
            None,
            produce.ProduceRequest(acks=1, topic_data=[topic]),
            9,
            lambda response: response.responses[0].partition_responses[0].error_code,
        )
        with closing(ProtocolClient(self._world.cluster, "faulty")) as client:
            # The leader can still change, which the image would no longer show.
            for broker_id in cycle(self._world.image.topics[MAIN].partitions[0].replicas):
                try:
                    await client.call_at(broker_id, call)
                    code = ErrorCode.NONE
                except KafkaError as error:
                    code = error.code
                if not code.retriable:
                    break
        message = f"{defect} got the error code {code.name}"
        self._world.findings.require(code is ErrorCode.INVALID_RECORD, REFUSED, message)


def _compressed_batch(record: bytes) -> bytes:
    batch = bytearray(build_batch([(WallClock().now_ms(), None, None, ())], codec=Codec.GZIP))
    batch[batches.HEADER_BYTES :] = compress(Codec.GZIP, record)
    batches.INT32.pack_into(batch, batches.BATCH_LENGTH_AT, len(batch) - batches.LOG_OVERHEAD_BYTES)
    batches.rewrite_crc(memoryview(batch))
    return bytes(batch)
