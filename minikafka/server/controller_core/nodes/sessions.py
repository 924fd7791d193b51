"""Tracks which brokers are alive. Only the active controller has this state, in memory.

Heartbeats renew a broker's session. A controller that becomes active starts a full session for
every unfenced broker. A registration does not start a session, so another process can register with
the same id until the first heartbeat arrives.

The broker in the controller's own process lives exactly as long as the controller. Its session
therefore never expires, and never prevents another process from registering.

A single broker that has closed its connection and stays away is fenced before its session expires
(docs/design/quorum.md#vanished-brokers). It is then *awaited* for the rest of the session: it may
still return, so no unclean election replaces it yet.

Such a broker's heartbeat must also be overdue. That is the case 0.5 s after the configured
interval, or after the longest recent gap if that is longer, because the broker may have another
setting than the controller. A controller that notices a pause of its own process starts counting
again.
"""

from __future__ import annotations

from math import inf
from typing import TYPE_CHECKING, Final, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping
    from uuid import UUID

    from minikafka.server.metadata.image import BrokerImage

MIN_ABSENCE_MS: Final = 2_000
"""How long a broker must be unreachable before it is fenced early."""
HEARTBEAT_MARGIN_MS: Final = 500
"""How late a heartbeat must be to count as overdue."""


class Absence(NamedTuple):
    """A broker has closed the connection that watches it, and has been unreachable since.

    `resumed_ms` is the end of the last time in which this node was not watching, for example
    because its process was paused.
    """

    broker_epoch: int
    closed_ms: int
    resumed_ms: int = 0


class _Session:
    def __init__(self, broker_epoch: int, contact_ms: int) -> None:
        self.broker_epoch = broker_epoch
        self.contact_ms = contact_ms
        self.has_heartbeat = False
        self.metadata_offset = -1
        self.shutdown_offset = -1
        self.damaged: frozenset[tuple[UUID, int]] = frozenset()
        self.longest_gaps_ms = [0, 0]
        """The longest times between heartbeats in the previous and in the current window."""
        self._window_start_ms = contact_ms

    def renew(self, now_ms: int, timeout_ms: int) -> None:
        # Old gaps are forgotten, so that one late heartbeat does not count as the interval forever.
        if now_ms - self._window_start_ms >= timeout_ms:
            self.longest_gaps_ms = [self.longest_gaps_ms[1], 0]
            self._window_start_ms = now_ms
        gap_ms = now_ms - self.contact_ms
        if self.has_heartbeat and gap_ms < timeout_ms:
            self.longest_gaps_ms[1] = max(self.longest_gaps_ms[1], gap_ms)
        self.contact_ms = now_ms
        self.has_heartbeat = True


class BrokerSessions:
    """Records when each broker last sent a heartbeat, in milliseconds of event loop time.

    `own_id` is the id of the broker that runs in the controller's process, if there is one.
    `awaited` maps the id of each awaited broker to the time at which the wait ends.
    """

    __slots__ = (
        "_absences",
        "_former_controller",
        "_interval_ms",
        "_own_id",
        "_sessions",
        "_timeout_ms",
        "awaited",
    )

    def __init__(self, timeout_ms: int, interval_ms: int, own_id: int | None) -> None:
        self._timeout_ms = timeout_ms
        self._interval_ms = interval_ms
        self._own_id = own_id
        self._sessions: dict[int, _Session] = {}
        self._absences: Mapping[int, Absence] = {}
        self._former_controller = (-1, 0)
        self.awaited: dict[int, int] = {}

    def begin(
        self, brokers: Iterable[BrokerImage], now_ms: int, awaited_ids: Iterable[int] = ()
    ) -> None:
        """Start a session for every unfenced broker when this controller becomes active.

        The brokers that the former controller awaited get a full session timeout as well.
        """
        self.awaited = dict.fromkeys(awaited_ids, now_ms + self._timeout_ms)
        self._sessions = {
            broker.broker_id: _Session(broker.epoch, now_ms)
            for broker in brokers
            if not broker.fenced
        }

    def touch(
        self, broker_id: int, broker_epoch: int, now_ms: int, metadata_offset: int = -1
    ) -> None:
        """Renew a broker's session after a heartbeat, and with it any wait for that broker.

        `metadata_offset` is the last metadata offset that the broker has applied.
        """
        session = self._sessions.get(broker_id)
        if session is None or session.broker_epoch != broker_epoch:
            session = self._sessions[broker_id] = _Session(broker_epoch, now_ms)
        session.renew(now_ms, self._timeout_ms)
        session.metadata_offset = max(session.metadata_offset, metadata_offset)
        if broker_id in self.awaited:
            self.awaited[broker_id] = now_ms + self._timeout_ms

    def set_damaged(self, broker_id: int, partitions: Iterable[tuple[UUID, int]]) -> None:
        """Remember the damaged preferred replicas that a broker's heartbeat has listed.

        See docs/design/replication.md#stepping-aside.
        """
        self._sessions[broker_id].damaged = frozenset(partitions)

    def is_damaged(self, broker_id: int, topic_id: UUID, index: int) -> bool:
        """Return whether a broker's last heartbeat has asked not to prefer it for a partition."""
        session = self._sessions.get(broker_id)
        return session is not None and (topic_id, index) in session.damaged

    def set_shutdown_offset(self, broker_id: int, offset: int) -> None:
        """Remember the metadata log offset at which the leaderships of a broker in controlled
        shutdown were moved away.

        Only the first call during the broker's session has an effect.
        """
        session = self._sessions[broker_id]
        if session.shutdown_offset < 0:
            session.shutdown_offset = offset

    def has_session(self, broker_id: int, broker_epoch: int, now_ms: int) -> bool:
        """Return whether the broker with this id and epoch has sent this controller a heartbeat
        within the session timeout. The result is always False for the broker in the controller's
        own process.

        A broker that a newly active controller knows only from the metadata log does not count.
        Otherwise, after a restart of all nodes, no broker could register until the session of its
        previous process had expired.
        """
        session = self._sessions.get(broker_id)
        return (
            session is not None
            and session.has_heartbeat
            and broker_id != self._own_id
            and session.broker_epoch == broker_epoch
            and now_ms - session.contact_ms < self._timeout_ms
        )

    def metadata_offset(self, broker_id: int) -> int:
        """Return the highest metadata offset that the broker has reported, or -1 if none."""
        session = self._sessions.get(broker_id)
        return -1 if session is None else session.metadata_offset

    def shutdown_offset(self, broker_id: int) -> int:
        """Return the metadata log offset that the other brokers must reach before the given broker
        may finish its controlled shutdown.

        Return -1 if the offset is unknown, for example because the shutdown began under a previous
        controller.
        """
        session = self._sessions.get(broker_id)
        return -1 if session is None else session.shutdown_offset

    def end(self, broker_id: int, broker_epoch: int) -> None:
        """Remove a stopped broker's session, so that a new process can register with the same id
        immediately. Do nothing if the session has a different broker epoch.
        """
        session = self._sessions.get(broker_id)
        # A broker that the former controller has fenced early is awaited without a session.
        if session is None or session.broker_epoch == broker_epoch:
            self._sessions.pop(broker_id, None)
            self.shorten_wait(broker_id)

    def release(self, broker_id: int, broker_epoch: int) -> None:
        """Let a new process register with a broker's id, until that broker sends a heartbeat.

        Unlike with `end`, the broker stays unfenced for the rest of its session.
        """
        session = self._sessions.get(broker_id)
        if session is not None and session.broker_epoch == broker_epoch:
            session.has_heartbeat = False

    def expired(self, brokers: Iterable[BrokerImage], now_ms: int) -> BrokerImage | None:
        """Return the first unfenced broker whose session has expired, or None."""
        for broker in brokers:
            if not broker.fenced and self._expiry_ms(broker) <= now_ms:
                return broker
        return None

    def next_expiry_ms(self, brokers: Iterable[BrokerImage]) -> float:
        """Return the earliest time at which a broker must be fenced or is no longer awaited, if no
        further heartbeat arrives. Return infinity if there is no such time.
        """
        unfenced = (broker for broker in brokers if not broker.fenced)
        fencings_ms = (min(self._expiry_ms(each), self._absent_ms(each)) for each in unfenced)
        return min((*fencings_ms, *self.awaited.values()), default=inf)

    def _expiry_ms(self, broker: BrokerImage) -> float:
        if broker.broker_id == self._own_id:
            return inf
        session = self._sessions.get(broker.broker_id)
        if session is None or session.broker_epoch != broker.epoch:
            return -inf
        return session.contact_ms + self._timeout_ms

    # -- early fencing ----------------------------------------------------------------------------

    def observe(self, absences: Mapping[int, Absence], former_controller: tuple[int, int]) -> None:
        """Take note of the absent brokers that may be fenced early.

        `former_controller` is the node id of the previous active controller, and the time of the
        latest Raft message from that node.
        """
        self._absences = absences
        self._former_controller = former_controller

    def await_absent(self, brokers: Iterable[BrokerImage], now_ms: int) -> BrokerImage | None:
        """Begin to await the first broker that must be fenced early, and return it, or None."""
        for broker in brokers:
            if not broker.fenced and self._absent_ms(broker) <= now_ms:
                self.awaited[broker.broker_id] = int(self._expiry_ms(broker))
                return broker
        return None

    def end_waits(self, now_ms: int) -> bool:
        """Stop awaiting the brokers whose time is up, and return whether there were any."""
        ended = [broker_id for broker_id, end_ms in self.awaited.items() if end_ms <= now_ms]
        for broker_id in ended:
            del self.awaited[broker_id]
        return bool(ended)

    def shorten_wait(self, broker_id: int) -> None:
        """Let the next periodic check end the wait for a broker that has returned or is dead."""
        if broker_id in self.awaited:
            self.awaited[broker_id] = 0

    def _absent_ms(self, broker: BrokerImage) -> float:
        """Return the time at which a broker must be fenced early, or infinity."""
        absence, session = (
            self._absences.get(broker.broker_id),
            self._sessions.get(broker.broker_id),
        )
        if not (
            absence and session and absence.broker_epoch == session.broker_epoch == broker.epoch
        ):
            return inf
        unreachable_ms = max(absence.closed_ms, absence.resumed_ms) + MIN_ABSENCE_MS
        if session.contact_ms <= absence.closed_ms:
            interval_ms = max(self._interval_ms, *session.longest_gaps_ms)
            silent_since_ms = max(session.contact_ms, absence.resumed_ms)
            return max(unreachable_ms, silent_since_ms + interval_ms + HEARTBEAT_MARGIN_MS)
        # Unless a heartbeat has arrived, the connection closed while this controller was a standby.
        # A standby gets no heartbeats, but it does get Raft messages from the active controller.
        former_id, former_contact_ms = self._former_controller
        is_silent = broker.broker_id == former_id and former_contact_ms <= absence.closed_ms
        return unreachable_ms if is_silent and not session.has_heartbeat else inf
