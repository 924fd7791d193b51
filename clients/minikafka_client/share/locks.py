"""Tracks the record locks of one share session, and the acknowledgements that wait to be sent.

This module does no I/O. Times are event loop times in seconds.
"""

from collections.abc import Callable, Iterable
from dataclasses import dataclass
from math import inf
from typing import Final

from minikafka.protocol.errors import ErrorCode
from minikafka_client.cluster.metadata import UNKNOWN_TOPIC_ERRORS
from minikafka_client.errors import BrokerError, ClientError, is_transient
from minikafka_client.share.batches import AcknowledgeType
from minikafka_client.share.record import SharePartition

_LINGER_S: Final = 0.05
"""How long acknowledgements wait for a ShareFetch request that can carry them. Sending them in a
separate request costs the broker an additional write.
"""
_RETRY_S: Final = 0.1
_NOT_HELD: Final = (ErrorCode.INVALID_RECORD_STATE, ErrorCode.INVALID_REQUEST)
"""The errors with which a leader rejects all acknowledgements of a partition if the member does not
hold one of the records.
"""


@dataclass(slots=True, eq=False)
class Lock:
    """The lock that a share consumer holds on one delivery of a record.

    `fetch_number` identifies the fetch that acquired the record. `is_doubtful` means that the lock
    may be lost, because the leader has rejected a set of acknowledgements that included it.
    `is_settled` means that the record's acknowledgement has succeeded or has failed permanently.
    """

    partition: SharePartition
    offset: int
    fetch_number: int
    ends: float
    renew_until: float = -inf
    is_waiting: bool = False
    """Whether the record has not been returned to the application yet."""
    is_doubtful: bool = False
    is_settled: bool = False

    def expired_error(self) -> BrokerError:
        where = "{}-{} at offset {}".format(*self.partition.topic_partition, self.offset)
        text = (
            "the record's lock has expired, or was lost because the partition's leader changed or "
            "the connection to the leader closed"
        )
        return BrokerError(ErrorCode.INVALID_RECORD_STATE, where, text)


type Acknowledgements = dict[SharePartition, dict[Lock, AcknowledgeType]]


class Outbox:
    """Queues acknowledgements until the partition leader confirms them, they fail permanently, or
    their record locks expire.

    `on_result` is then called with None on success, or with the final error. A renewal that is no
    longer needed is dropped without that call.
    """

    def __init__(self, on_result: Callable[[Lock, ClientError | None, float], None]) -> None:
        self._on_result = on_result
        self._pending: Acknowledgements = {}
        self._in_flight: Acknowledgements = {}
        self._send_at = inf
        self._retry_at: dict[SharePartition, float] = {}

    def __bool__(self) -> bool:
        return bool(self._pending or self._in_flight)

    @property
    def unanswered(self) -> list[Lock]:
        groups = (*self._in_flight.values(), *self._pending.values())
        return [lock for group in groups for lock in group]

    @property
    def due_at(self) -> float:
        """The time at which the pending acknowledgements must be sent in a separate request, if no
        fetch has carried them by then.
        """
        return min((self._retry_at.get(each, self._send_at) for each in self._pending), default=inf)

    @property
    def retry_at(self) -> float:
        """The earliest time at which a failed acknowledgement is due to be retried."""
        return min(self._retry_at.values(), default=inf)

    def add(self, lock: Lock, kind: AcknowledgeType, send_at: float) -> None:
        self._send_at = min(self._send_at, send_at) if self._pending else send_at
        self._pending.setdefault(lock.partition, {})[lock] = kind

    def flush(self) -> None:
        self._send_at = -inf

    def take(self, now: float) -> Acknowledgements:
        """Return the acknowledgements to send in the next request, and fail those whose locks have
        expired.

        A leader rejects all acknowledgements of a partition if one of the locks is lost. Rejected
        acknowledgements are therefore retried in separate requests, one for each fetch that
        acquired their records, so that the valid ones can succeed.
        """
        for partition in [each for each in self._pending if self._retry_at.get(each, now) <= now]:
            self._retry_at.pop(partition, None)
            groups: dict[int | None, dict[Lock, AcknowledgeType]] = {}
            for lock, kind in self._pending.pop(partition).items():
                if lock.ends <= now:
                    self._on_result(lock, lock.expired_error(), now)
                elif kind is not AcknowledgeType.RENEW or lock.renew_until > now:
                    key = lock.fetch_number if lock.is_doubtful else None
                    groups.setdefault(key, {})[lock] = kind
            if groups:
                self._in_flight[partition] = groups.popitem()[1]
            for rest in groups.values():
                self._repeat(partition, rest, now)
        return dict(self._in_flight)

    def settle(self, partition: SharePartition, error: ClientError | None, now: float) -> None:
        """Complete the in-flight acknowledgements of one partition, or queue them for a retry.
        `error` is the leader's error for the partition, or None on success.
        """
        sent = self._in_flight.pop(partition, {})
        code = error.code if isinstance(error, BrokerError) else None
        if code in _NOT_HELD and len({lock.fetch_number for lock in sent}) > 1:
            for lock in sent:
                lock.is_doubtful = True
            self._repeat(partition, sent, now)
        elif (
            sent and error is not None and is_transient(error) and code not in UNKNOWN_TOPIC_ERRORS
        ):
            self._repeat(partition, sent, now + _RETRY_S)
        else:
            for lock in sent:
                self._on_result(lock, error, now)

    def settle_all(self, error: ClientError | None, now: float) -> None:
        for partition in list(self._in_flight):
            self.settle(partition, error, now)

    def fail_all(self, error: ClientError, now: float) -> None:
        unanswered = self.unanswered
        self._pending, self._in_flight, self._retry_at = {}, {}, {}
        for lock in unanswered:
            self._on_result(lock, error, now)

    def _repeat(
        self, partition: SharePartition, kinds: dict[Lock, AcknowledgeType], at: float
    ) -> None:
        self._pending.setdefault(partition, {}).update(kinds)
        self._retry_at[partition] = at


class Locks:
    """Tracks the record locks of one share session, and queues their acknowledgements and renewals.

    Renewals are sent separately from acknowledgements, because the leader reports only one error
    per partition, so a rejected renewal would fail the acknowledgements too.

    `wake` is called when the session may have to send a request earlier than planned.
    `on_failure(is_renewal, error)` is called when an acknowledgement or a renewal fails
    permanently.
    """

    def __init__(
        self, wake: Callable[[], None], on_failure: Callable[[bool, ClientError], None]
    ) -> None:
        self.acknowledgements = Outbox(self._acknowledged)
        self.renewals = Outbox(self._renewed)
        self.duration_s = inf
        """The duration of a lock in seconds, as last reported by the broker."""
        self.renewal_due = inf
        self._wake = wake
        self._on_failure = on_failure
        self._has_skipped = False
        self._locks: dict[SharePartition, dict[int, Lock]] = {}

    @property
    def partitions(self) -> list[SharePartition]:
        return list(self._locks)

    def grant(self, partition: SharePartition, offset: int, fetch_number: int, now: float) -> Lock:
        """Create and return the lock for a record that the broker has just delivered. Any earlier
        lock on the same offset is marked as expired.
        """
        locks = self._locks.setdefault(partition, {})
        if (earlier := locks.get(offset)) is not None:
            earlier.ends = -inf
        lock = locks[offset] = Lock(partition, offset, fetch_number, now + self.duration_s)
        self.renewal_due = min(self.renewal_due, now + self.duration_s / 3)
        return lock

    def lose(self, partitions: Iterable[SharePartition]) -> None:
        """Mark all record locks in `partitions` as expired, because the broker has dropped them."""
        for partition in partitions:
            for lock in self._locks.pop(partition).values():
                lock.ends = -inf

    def acknowledge(self, lock: Lock, kind: AcknowledgeType, now: float) -> None:
        lock.renew_until = -inf
        self.acknowledgements.add(lock, kind, now + _LINGER_S)
        self._wake()

    def queue_renewals(self, now: float, *, is_attended: bool) -> None:
        """Queue a renewal for each lock that can still be renewed, and forget the expired locks.

        Locks that do not need renewing yet are included, so that one request renews all of them.
        `is_attended` is false if the application has stopped reading. In that case, records that it
        has not received yet are skipped.
        """
        self.renewal_due = inf
        for lock in [lock for locks in self._locks.values() for lock in locks.values()]:
            if lock.ends <= now:
                self._forget(lock)
            elif lock.is_waiting and not is_attended:
                self._has_skipped = True
            elif lock.renew_until > now:
                self.renewals.add(lock, AcknowledgeType.RENEW, now)

    def resume_renewals(self) -> None:
        """Renew the record locks immediately if any renewals were skipped while the application was
        not reading.
        """
        if self._has_skipped:
            self._has_skipped, self.renewal_due = False, -inf
            self._wake()

    def _acknowledged(self, lock: Lock, error: ClientError | None, _now: float) -> None:
        lock.is_settled = True
        self._forget(lock)
        if error is not None:
            self._on_failure(False, error)

    def _renewed(self, lock: Lock, error: ClientError | None, now: float) -> None:
        if error is not None:
            # The lock may still be valid, for example if the group does not allow renewals.
            if lock.renew_until > now:
                self._on_failure(True, error)
            lock.renew_until = -inf
        elif lock.ends > -inf:
            lock.ends, lock.is_doubtful = now + self.duration_s, False
            self.renewal_due = min(self.renewal_due, now + self.duration_s / 3)

    def _forget(self, lock: Lock) -> None:
        locks = self._locks.get(lock.partition, {})
        if locks.get(lock.offset) is lock:
            del locks[lock.offset]
            if not locks:
                del self._locks[lock.partition]
