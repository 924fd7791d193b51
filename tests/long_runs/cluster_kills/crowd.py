"""Hundreds of producers with acks=all, which are so cheap that one thread overloads three nodes."""

import asyncio
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager, suppress
from itertools import count
from struct import Struct

from minikafka.protocol.apis import ApiKey
from minikafka.protocol.codec import encode
from minikafka.protocol.messages.produce import (
    PartitionProduceData,
    ProduceRequest,
    TopicProduceData,
)
from minikafka.records.builder import build_batch

KEY = b"crowd"
Acknowledged = dict[tuple[int, int], bytes]
"""The value of each acknowledged record, by partition and offset."""

_PRODUCERS_PER_NODE = 100
_IN_FLIGHT = 5
_VERSION = 7
_HEADER = Struct(">hhih").pack(ApiKey.PRODUCE, _VERSION, 0, -1)
_RESULT = Struct(">ihq16x")  # These are a partition's index, error code and base offset.


class Crowd:
    """Each producer sends every partition's records to one node, and so needs no metadata."""

    def __init__(self, bootstrap: str, topic: str, partitions: int) -> None:
        self.acknowledged: Acknowledged = {}
        self._addresses = bootstrap.split(",") * _PRODUCERS_PER_NODE
        self._topic = topic
        self._partitions = partitions
        self._numbers = count()
        self._is_stopped = False

    @contextmanager
    def running(self, seconds: float) -> Iterator[None]:
        """Produce for at least `seconds`, a third of which pass before the block begins."""
        end = time.monotonic() + seconds
        with ThreadPoolExecutor(1) as thread:
            producing = thread.submit(asyncio.run, self._run())
            try:
                time.sleep(seconds / 3)
                yield
                time.sleep(max(0, end - time.monotonic()))
            finally:
                self._is_stopped = True
            producing.result()
        assert self.acknowledged, "the crowd has written nothing"

    async def _run(self) -> None:
        await asyncio.gather(*map(self._produce, self._addresses))

    async def _produce(self, address: str) -> None:
        while not self._is_stopped:
            with suppress(OSError, EOFError):
                reader, writer = await asyncio.open_connection(*address.rsplit(":", 1))
                with closing(writer):
                    while not self._is_stopped:
                        async with asyncio.timeout(60):
                            await self._exchange(reader, writer)
            await asyncio.sleep(0.5)

    async def _exchange(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        value = b"%d" % next(self._numbers)
        batch = build_batch([(int(time.time() * 1000), KEY, value, ())])
        data = [PartitionProduceData(index=each, records=batch) for each in range(self._partitions)]
        topics = [TopicProduceData(name=self._topic, partition_data=data)]
        request = ProduceRequest(acks=-1, timeout_ms=30_000, topic_data=topics)
        frame = _HEADER + encode(request, _VERSION)
        writer.write((len(frame).to_bytes(4) + frame) * _IN_FLIGHT)
        for _ in range(_IN_FLIGHT):
            response = await reader.readexactly(int.from_bytes(await reader.readexactly(4)))
            results = response[-4 - self._partitions * _RESULT.size : -4]
            for partition, error_code, offset in _RESULT.iter_unpack(results):
                if not error_code:
                    assert (partition, offset) not in self.acknowledged, "an offset was reused"
                    self.acknowledged[partition, offset] = value
