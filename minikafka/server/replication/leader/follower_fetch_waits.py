"""How long the fetches of followers may wait on this broker for new records (ADR 11).

A follower has one fetch at a time on its way to a leader's broker, which waits there while there is
nothing new. A partition that it begins to follow can only be named in the next one. So a leader
*expects* every follower that has not fetched a partition yet in its leader epoch: meanwhile that
follower's fetches wait for a moment only, and those that wait already are answered at once.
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
"""Then a follower is expected no more: its log directory may have failed."""
EXPECTED_WAIT_MS = 20
"""How long the fetches of an expected follower wait at most."""


class FollowerFetchWaits:
    """The fetches of followers that wait on this broker, and the followers that it expects."""

    def __init__(self, purgatory: Purgatory) -> None:
        self._purgatory = purgatory
        # Follower -> the partitions for which it is expected -> until when (loop time).
        self._expected: dict[int, dict[Partition, int]] = {}
        self._waiting: dict[int, dict[DelayedOperation, None]] = {}

    def role_changed(self, partition: Partition) -> None:
        """Expect the followers of a partition that is led here, and nobody for any other."""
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
        """A follower has fetched a partition in its leader epoch."""
        expected = self._expected.get(replica_id)
        if expected:
            expected.pop(partition, None)

    def add(self, replica_id: int, fetch: DelayedOperation, wait_ms: int) -> int:
        """A follower's fetch waits for records, for `wait_ms` if it may; returns how long."""
        waiting = self._waiting.get(replica_id)
        if waiting is None:
            waiting = self._waiting[replica_id] = {}
        waiting[fetch] = None
        if not self._expected.get(replica_id):
            return wait_ms
        return self.max_wait_ms(replica_id, wait_ms)

    def max_wait_ms(self, replica_id: int, wanted_ms: int) -> int:
        """How long a follower's fetch may wait that would wait for `wanted_ms`."""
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
        """It waits no more."""
        self._waiting.get(replica_id, {}).pop(fetch, None)

    def expire_now(self, partition: Partition) -> None:
        """Answer the followers of a partition: they learn of its new log start offset."""
        for replica_id in partition.followers:
            self._expire_now(replica_id)

    def _expire_now(self, replica_id: int) -> None:
        for fetch in self._waiting.get(replica_id, ()):
            self._purgatory.expire_now(fetch)
