"""Asks brokers that are cut off from their cluster for their own view of a scene's partitions.

The controller fences such a broker, so the cluster's metadata no longer leads clients to it. The
broker still answers a client that connects to its address, from the last metadata that it received.
"""

import asyncio
from collections.abc import Callable, Collection, Mapping
from contextlib import suppress
from typing import Final, NamedTuple

from minikafka.console.arguments import Json, long
from minikafka.console.what_if.faults import FAULT_KINDS
from minikafka_client import Admin, ClientError, LogMark, TopicPartition

_TIMEOUT_S: Final = 2
_KEPT_S: Final = 5
"""How long a broker's last answer stays in the diagram, so that one late answer does not erase the
broker's logs.
"""


class OwnView(NamedTuple):
    """What one broker reports about its replica. Only a leader has a `high_watermark`."""

    is_leader: bool
    epoch: int
    high_watermark: int | None
    log_end: int

    def as_json(self) -> Json:
        """Return the fields that this view adds to a replica in a diagram."""
        high = long(self.high_watermark)
        own = {"isLeader": self.is_leader, "epoch": self.epoch, "highWatermark": high}
        return {"logEnd": long(self.log_end), "cutOff": own}


class CutOffBrokers:
    """Follows each broker that a scene has cut off, until the cluster counts it as running again.

    `connect` returns a new client whose only bootstrap server is the given broker.
    """

    def __init__(self, topic: str, connect: Callable[[int], Admin]) -> None:
        self._topic = topic
        self._connect = connect
        self._answers: dict[int, tuple[float, dict[int, OwnView]]] = {}

    async def views(
        self, faults: Mapping[int, str], down: Collection[int]
    ) -> dict[int, dict[int, OwnView]]:
        """Return the views of those brokers in `down` that are cut off, by broker and partition.

        `faults` holds the label of each node's fault. A broker that does not answer is omitted.
        """
        now_s, label = asyncio.get_running_loop().time, FAULT_KINDS["cut"][0]
        # A broker stays fenced for a moment after its fault has ended.
        labels = dict.fromkeys(self._answers, label) | dict(faults)
        nodes = [node for node in down if labels.get(node) == label]
        for node in nodes:
            with suppress(ClientError, TimeoutError):
                views = await self._ask(node)
                self._answers[node] = now_s(), views
        self._answers = {
            node: (at_s, views)
            for node, (at_s, views) in self._answers.items()
            if node in nodes and now_s() < at_s + _KEPT_S
        }
        return {node: views for node, (_, views) in self._answers.items()}

    async def _ask(self, node: int) -> dict[int, OwnView]:
        # A client that lived longer would learn from the other brokers to avoid this one.
        async with asyncio.timeout(_TIMEOUT_S), self._connect(node) as admin:
            topic = (await admin.describe_topics_at(node)).get(self._topic)
            known = topic.partitions if topic else {}
            wanted = [TopicPartition(self._topic, number) for number in known]
            highs = await admin.list_replica_offsets(node, wanted, LogMark.HIGH_WATERMARK)
            ends = await admin.list_replica_offsets(node, wanted, LogMark.LOG_END)
        return {
            number: OwnView(each.leader == node, each.leader_epoch, highs.get(name), ends[name])
            for name, (number, each) in zip(wanted, known.items(), strict=True)
            if name in ends
        }
