"""Delayed produce: appended batches that are not acknowledged yet.

With acks=all they wait for the high watermark, with `flush.messages` for an fsync. The records are
in the log already, and later produces of the connection may pass.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from minikafka.protocol.errors import ErrorCode, KafkaError

if TYPE_CHECKING:
    from collections.abc import Callable

    from minikafka.server.replication.partition import Partition
    from minikafka.server.replication.purgatory import Purgatory

Errors = dict["Partition", KafkaError]


class DelayedProduce:
    """One request's partitions, each until the high watermark or the fsync passes its offset.

    `complete` is called once, within `timeout_ms`, with the errors of the partitions that have one;
    never after `cancel`.
    """

    __slots__ = ("_acks", "_complete", "_errors", "_purgatory", "_required_offsets")

    def __init__(
        self,
        purgatory: Purgatory,
        required_offsets: dict[Partition, int],
        acks: int,
        timeout_ms: int,
        complete: Callable[[Errors], None],
    ) -> None:
        self._purgatory = purgatory
        self._required_offsets = required_offsets
        self._acks = acks
        self._complete = complete
        self._errors: Errors = {}
        for partition in required_offsets:
            partition.waiting_produces[self] = None
        purgatory.park(self, timeout_ms)

    def try_complete(self) -> None:
        """An offset, the ISR or a leader moved: complete when no partition is left."""
        for partition, required_offset in list(self._required_offsets.items()):
            if not partition.is_leader:
                self._errors[partition] = KafkaError(ErrorCode.NOT_LEADER_OR_FOLLOWER)
            elif not partition.is_acknowledged(required_offset, self._acks):
                continue
            elif self._acks == -1 and len(partition.isr) < partition.effective_min_isr:
                self._errors[partition] = KafkaError(ErrorCode.NOT_ENOUGH_REPLICAS_AFTER_APPEND)
            del self._required_offsets[partition]
            partition.waiting_produces.pop(self, None)
        if not self._required_offsets:
            self._purgatory.release(self)
            self._complete(self._errors)

    def expire(self) -> None:
        """The timeout is over: the records are in the log and may still be committed."""
        self.fail(KafkaError(ErrorCode.REQUEST_TIMED_OUT))

    def fail(self, error: KafkaError) -> None:
        """Give up, with `error` for every partition that is left."""
        self.cancel()
        self._errors.update(dict.fromkeys(self._required_offsets, error))
        self._complete(self._errors)

    def cancel(self) -> None:
        """Nobody waits for the answer any more."""
        for partition in self._required_offsets:
            partition.waiting_produces.pop(self, None)
        self._purgatory.release(self)
