"""Replays this directory's transcripts on three simulated brokers with the topic `orders`.

    > init NAME ID v1|v2        Start a producer with this transactional id and version.
    > send NAME orders-0 VALUE  Write a record in the producer's transaction.
    > commit NAME, abort NAME   End the transaction.
    > late NAME                 Deliver a delayed copy of the producer's last EndTxn.
    > read orders-0             Show what consumers read at both isolation levels.
    > wait SECONDS              Wait. Transactions time out after 5 s, checked every second.

The output of a command is the producer's requests with their results. Indented lines show the
records that the brokers committed, as `partition@offset`.
"""

import asyncio
import re
from contextlib import suppress
from pathlib import Path
from typing import Any

import pytest
from harness.transcripts import assert_transcript_matches

from minikafka.protocol.errors import KafkaError
from minikafka.sim.cluster.cluster import RECOVERY_TIMEOUT_S, SimCluster
from minikafka.sim.cluster.log_files import Batch
from minikafka.sim.cluster.parameters import ClusterParameters
from minikafka.sim.loop import SimLoop, simulation
from minikafka.sim.transactions.client import Call, ProtocolClient
from minikafka.sim.transactions.consumer import fetch
from minikafka.sim.transactions.log_records import describe
from minikafka.sim.transactions.operator import Operator
from minikafka.sim.transactions.producer import TransactionalProducer

HERE = Path(__file__).parent
SETTINGS = {
    "offsets.topic.num.partitions": "1",
    "transaction.state.log.num.partitions": "1",
    "transaction.abort.timed.out.transaction.cleanup.interval.ms": "1000",
}


class RecordedClient(ProtocolClient):
    """A client that adds a transcript line for each request, not counting retries."""

    def __init__(self, cluster: SimCluster, name: str, lines: list[str]) -> None:
        super().__init__(cluster, name)
        self._lines = lines

    async def call(self, call: Call) -> Any:
        position, result = len(self._lines), "ok"
        try:
            response = await super().call(call)
            if getattr(response, "producer_epoch", -1) >= 0:
                result = f"producer {response.producer_id}, epoch {response.producer_epoch}"
        except KafkaError as error:
            result = error.code.name
            raise
        finally:
            api = type(call.request).__name__.removesuffix("Request")
            self._lines.insert(position, f"{api}: {result}")
        return response


class Stage:
    def __init__(self, loop: SimLoop) -> None:
        self.cluster = SimCluster(loop, ClusterParameters("3", SETTINGS))
        self.cluster.partitions.on_commit.append(self._committed)
        self._lines: list[str] = []
        self._clients: dict[str, ProtocolClient] = {}
        self._producers: dict[str, TransactionalProducer] = {}
        self._last_end: dict[str, Call] = {}
        loop.run_until_complete(self._start())

    def play(self, command: str) -> list[str]:
        name, *words = command.split()
        self._lines.clear()
        with suppress(KafkaError):  # The transcript shows the error.
            self.cluster.loop.run_until_complete(getattr(self, f"_{name}")(*words))
        self.cluster.loop.run_until_complete(asyncio.sleep(0.1))
        # Producer ids are shown modulo 1000, because the broker's id block is irrelevant.
        return [
            re.sub(r"(?<=producer )\d+", lambda found: str(int(found[0]) % 1000), line)
            for line in self._lines
        ]

    async def _start(self) -> None:
        await self.cluster.start(0.01)
        await self.cluster.until(RECOVERY_TIMEOUT_S, self.cluster.describe_down_nodes)
        await Operator(self.cluster).create_topics({"orders": (2, 3)})

    def _committed(self, partition: str, batch: Batch) -> None:
        lines = self._lines
        lines += [f"  {line}" for line in describe(partition, batch)]
        if len(lines) > 1 and all("marker" in line for line in lines[-2:]):
            lines[-2:] = sorted(lines[-2:])  # Markers are written concurrently.

    async def _init(self, name: str, transactional_id: str, version: str) -> None:
        client = self._clients[name] = RecordedClient(self.cluster, name, self._lines)
        self._producers[name] = TransactionalProducer(
            client, transactional_id, int(version[1]), 5_000
        )
        await self._producers[name].initialize()

    async def _send(self, name: str, partition: str, value: str) -> None:
        topic, index = partition.split("-")
        call = await self._producers[name].prepare_produce(topic, int(index), value)
        await self._clients[name].call(call)

    async def _commit(self, name: str, *, commit: bool = True) -> None:
        self._last_end[name] = self._producers[name].prepare_end(commit=commit)
        await self._producers[name].end(commit=commit)

    async def _abort(self, name: str) -> None:
        await self._commit(name, commit=False)

    async def _late(self, name: str) -> None:
        await self._clients[name].call(self._last_end[name])

    async def _wait(self, seconds: str) -> None:
        await asyncio.sleep(float(seconds))

    async def _read(self, partition: str) -> None:
        topic, index = partition.split("-")
        client = ProtocolClient(self.cluster, "reader")
        everything = await fetch(client, topic, int(index), 0, read_committed=False)
        committed = await fetch(client, topic, int(index), 0)
        data = committed.response
        aborted = "".join(
            f", aborted: producer {each.producer_id} from {each.first_offset}"
            for each in data.aborted_transactions or ()
        )
        self._lines += [
            f"high watermark {data.high_watermark}, last stable offset {data.last_stable_offset}"
            + aborted,
            f"read_uncommitted: {' '.join(everything.values.values()) or 'nothing'}",
            f"read_committed:   {' '.join(committed.values.values()) or 'nothing'}",
        ]


@pytest.mark.parametrize("path", sorted(HERE.glob("*.txt")), ids=lambda path: path.stem)
def test_transcript_matches_the_actual_output(path: Path) -> None:
    with simulation(limit_s=120) as loop:
        stage = Stage(loop)
        assert_transcript_matches(stage, path)
        assert (stage.cluster.findings.violations, loop.errors) == ([], [])
