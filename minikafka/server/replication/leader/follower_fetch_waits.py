"""Shortens the wait of follower fetches while a follower has new partitions to add.

A follower has one fetch in flight per fetcher, and the leader holds that fetch until there is new
data. The follower can add a new partition only in its next fetch. The leader therefore marks a
follower as *expected* until the follower has fetched each of its partitions in the current leader
epoch. The pending fetches of an expected follower are completed immediately, and its new fetches
wait only briefly.

Short waits at all times would make any two idle brokers exchange fifty fetches per second. A second
connection for new partitions would need two fetch sessions to stay consistent. If the follower
closed its connection to interrupt a fetch, its new session might list ten thousand partitions in
order to add one.

A replica whose directory has failed never fetches its partition, so its short waits last until the
expectation expires.

See docs/design/replication.md#follower-fetches.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from minikafka.server.replication.leader.follower_state import UNKNOWN
from minikafka.server.replication.loop_time import loop_time_ms

if TYPE_CHECKING:
    from minikafka.server.replication.delayed_operation import DelayedOperation
    from minikafka.server.replication.partition import Partition
    from minikafka.server.replication.purgatory import Purgatory

EXPECTED_FOR_MS = 5000
"""The time for which the leader waits for a follower to start fetching a new partition.

The follower may never start, for example if its log directory has failed.
"""
EXPECTED_WAIT_MS = 20
"""The maximum time for which a fetch waits for data while its follower has a new partition to
add.
"""


class FollowerFetchWaits:
    """Keeps a follower's long-polling fetches short while the follower has yet to start fetching a
    partition that this broker leads.

    The follower can add the partition only to its next Fetch request, so a long wait would delay
    replication.
    """

    def __init__(self, purgatory: Purgatory) -> None:
        self._purgatory = purgatory
        # Maps each follower to its expected partitions, and each partition to a deadline in loop
        # time.
        self._expected: dict[int, dict[Partition, int]] = {}
        self._waiting: dict[int, dict[DelayedOperation, None]] = {}

    def role_changed(self, partition: Partition) -> None:
        """After a leadership change, record which followers still have to start fetching a
        partition from this broker.

        If this broker leads the partition, the waiting fetches of those followers are completed
        immediately, so that they can add the partition to their next request. Otherwise, the
        partition is no longer tracked.
        """
        if not partition.is_leader:
            for partitions in self._expected.values():
                partitions.pop(partition, None)
            return
        until_ms = loop_time_ms() + EXPECTED_FOR_MS
        for follower in partition.followers.values():
            if follower.log_end_offset == UNKNOWN:
                self._expected.setdefault(follower.replica_id, {})[partition] = until_ms
                self._expire_now(follower.replica_id)

    def fetched(self, partition: Partition, replica_id: int) -> None:
        """Record that a follower has fetched a partition in the current leader epoch."""
        expected = self._expected.get(replica_id)
        if expected:
            expected.pop(partition, None)

    def add(self, replica_id: int, fetch: DelayedOperation, wait_ms: int) -> int:
        """Register a follower's Fetch request that is about to wait for data, and return how many
        ms it may wait.

        The result is `wait_ms`, or less if the follower has yet to start fetching a new partition.
        """
        waiting = self._waiting.get(replica_id)
        if waiting is None:
            waiting = self._waiting[replica_id] = {}
        waiting[fetch] = None
        if not self._expected.get(replica_id):
            return wait_ms
        return self.max_wait_ms(replica_id, wait_ms)

    def max_wait_ms(self, replica_id: int, wanted_ms: int) -> int:
        """Return how long a follower's fetch may wait for data.

        The result is `wanted_ms`, or less if the follower has not started fetching a new partition
        yet.
        """
        expected = self._expected.get(replica_id)
        if not expected:
            return wanted_ms
        now_ms = loop_time_ms()
        while expected:
            partition, until_ms = next(iter(expected.items()))
            if until_ms > now_ms:
                return min(wanted_ms, EXPECTED_WAIT_MS)
            del expected[partition]
        return wanted_ms

    def remove(self, replica_id: int, fetch: DelayedOperation) -> None:
        self._waiting.get(replica_id, {}).pop(fetch, None)

    def expire_now(self, partition: Partition) -> None:
        """Complete the waiting fetches of a partition's followers immediately.

        The followers then learn the partition's new log start offset without delay.
        """
        for replica_id in partition.followers:
            self._expire_now(replica_id)

    def _expire_now(self, replica_id: int) -> None:
        for fetch in self._waiting.get(replica_id, ()):
            self._purgatory.expire_now(fetch)
