"""Checks that no transaction stays open for too long.

The last stable offset must advance past each transactional record within a time limit. The limit is
the sum of the transaction timeout, one interval of the coordinator's timeout check, and the time to
replicate the abort and its markers. A fault extends the limit until the cluster has recovered.

The check runs every 50 ms.
"""

import asyncio
from collections import defaultdict, deque
from typing import Final

from minikafka.sim.cluster.cluster import SimCluster
from minikafka.sim.cluster.log_files import Batch
from minikafka.sim.cluster.watcher import partitions_of
from minikafka.sim.transactions.parameters import BROKER_REQUEST_TIMEOUT_S, WorkloadParameters

ADVANCES: Final = "the last stable offset advances within the timeout"
_INTERVAL_S: Final = 0.05
_REPLICATION_S: Final = 0.1


class StableOffsetChecker:
    """Tracks when each transactional batch was committed to the log, until the last stable offset
    has advanced past that batch.
    """

    def __init__(self, cluster: SimCluster, workload: WorkloadParameters) -> None:
        self._cluster = cluster
        self._workload = workload
        self._unstable: dict[str, deque[tuple[int, float]]] = defaultdict(deque)
        self._recovered_s = 0.0

    def on_commit(self, partition: str, batch: Batch) -> None:
        """Remember the offset and commit time of a transactional batch, in order to check later
        that the last stable offset advances past it. Other batches are ignored.
        """
        if batch.header.is_transactional:
            self._unstable[partition].append((batch.header.base_offset, self._cluster.loop.now))

    def describe_unstable(self) -> str:
        """Describe the partitions that have open transactions, or return "" if there are none."""
        return ", ".join(
            f"{name} still has an open transaction"
            for name, batches in self._unstable.items()
            if batches
        )

    async def run(self) -> None:
        """Check the last stable offsets of all leaders periodically, until cancelled."""
        cluster = self._cluster
        while True:
            await asyncio.sleep(_INTERVAL_S)
            if self._is_disturbed():
                # An inter-broker request that was lost in the fault has to time out first.
                self._recovered_s = cluster.loop.now + BROKER_REQUEST_TIMEOUT_S
            for node in cluster.nodes.values():
                for each in partitions_of(node.broker) if node.broker is not None else ():
                    if each.is_leader:
                        self._check(f"{each.topic}-{each.index}", each.last_stable_offset())

    def _is_disturbed(self) -> bool:
        cluster = self._cluster
        return cluster.fault_injector.was_active_since(cluster.loop.now - _INTERVAL_S) or bool(
            cluster.describe_down_nodes() or cluster.describe_unavailable()
        )

    def _check(self, partition: str, last_stable_offset: int) -> None:
        batches, workload = self._unstable[partition], self._workload
        while batches and batches[0][0] < last_stable_offset:
            batches.popleft()
        if not batches:
            return
        offset, written_s = batches[0]
        due_s = max(written_s + workload.timeout_s, self._recovered_s)
        if self._cluster.loop.now > due_s + workload.timeout_check_s + _REPLICATION_S:
            message = f"{partition}@{offset}, written at {written_s:.3f} s, is still unstable"
            self._cluster.findings.violate(ADVANCES, message)
            batches.clear()
