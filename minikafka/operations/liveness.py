"""Distinguishes a slow cluster, which is worth waiting for, from a cluster with an unavailable
broker.

A command checks the brokers with a second client, and gives up early only if a broker that it may
need is fenced, or is unresponsive while another responds.
"""

import asyncio
from collections.abc import Callable
from functools import partial
from typing import Final, NamedTuple

from minikafka.operations.errors import is_unsupported
from minikafka_client import Admin, ClientError, ClusterDescription

_TIMES_SLOWER: Final = 10
"""The timeout for each broker in a liveness check, as a multiple of the time that the check's first
request took. This allows for slow machines and networks.
"""


class Absent(NamedTuple):
    """The ids of the fenced brokers, and of the brokers that do not respond although others do."""

    fenced: frozenset[int]
    silent: frozenset[int]


async def describe_with_fenced(
    admin: Admin, node_id: int | None = None, timeout_ms: float | None = None
) -> ClusterDescription:
    """Describe the cluster, including its fenced brokers. A cluster that is older than Kafka 4.0
    does not report fenced brokers.
    """
    describe = partial(admin.describe_cluster, node_id=node_id, timeout_ms=timeout_ms)
    try:
        return await describe(include_fenced=True)
    except ClientError as error:
        if not is_unsupported(error):
            raise
    return await describe()


class LivenessCheck:
    """Checks which brokers are responding.

    The check uses a separate client, because a slow response delays all later responses on a
    connection. Each broker gets at least `timeout_s` to respond, and the result is cached for the
    same time.
    """

    def __init__(self, new_admin: Callable[[], Admin], timeout_s: float = 2.0) -> None:
        self.timeout_s = timeout_s
        self._new_admin = new_admin
        self._turn = asyncio.Lock()
        self._last: Absent | None = None
        self._valid_until = 0.0

    async def absent(self) -> Absent | None:
        """Return the unavailable brokers, or None if no broker responds. Callers that call this
        method concurrently receive the result of the same check.
        """
        now = asyncio.get_running_loop().time
        async with self._turn:
            if now() >= self._valid_until:
                try:
                    self._last = await self._call()
                except ClientError:
                    self._last = None
                self._valid_until = now() + self.timeout_s
            return self._last

    async def _call(self) -> Absent | None:
        now = asyncio.get_running_loop().time
        async with self._new_admin() as admin:
            began = now()
            cluster = await describe_with_fenced(admin)
            timeout_ms = 1000 * max(self.timeout_s, _TIMES_SLOWER * (now() - began))

            async def answers(node_id: int) -> bool:
                try:
                    await admin.describe_cluster(node_id=node_id, timeout_ms=timeout_ms)
                except ClientError:
                    return False
                return True

            fenced = frozenset(cluster.fenced_ids)
            asked = [node.node_id for node in cluster.nodes if node.node_id not in fenced]
            answered = await asyncio.gather(*map(answers, asked))
        silent = frozenset(id_ for id_, has in zip(asked, answered, strict=True) if not has)
        return Absent(fenced, silent) if any(answered) else None
