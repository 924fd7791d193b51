"""Tracks which brokers are alive. Only the active controller has this state, in memory.

Heartbeats renew a broker's session. A controller that becomes active starts a full session for
every unfenced broker. A registration does not start a session, so another process can register with
the same id until the first heartbeat arrives.

The broker in the controller's own process lives exactly as long as the controller. Its session
therefore never expires, and never prevents another process from registering.
"""

from __future__ import annotations

from math import inf
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Iterable

    from minikafka.server.metadata.image import BrokerImage


class _Session:
    def __init__(self, broker_epoch: int, contact_ms: int) -> None:
        self.broker_epoch = broker_epoch
        self.contact_ms = contact_ms
        self.has_heartbeat = False
        self.metadata_offset = -1
        self.shutdown_offset = -1


class BrokerSessions:
    """Records when each broker last sent a heartbeat, in milliseconds of event loop time.

    `own_id` is the id of the broker that runs in the controller's process, if there is one.
    """

    __slots__ = ("_own_id", "_sessions", "_timeout_ms")

    def __init__(self, timeout_ms: int, own_id: int | None) -> None:
        self._timeout_ms = timeout_ms
        self._own_id = own_id
        self._sessions: dict[int, _Session] = {}

    def begin(self, brokers: Iterable[BrokerImage], now_ms: int) -> None:
        """Start a session for every unfenced broker when this controller becomes active."""
        self._sessions = {
            broker.broker_id: _Session(broker.epoch, now_ms)
            for broker in brokers
            if not broker.fenced
        }

    def touch(
        self, broker_id: int, broker_epoch: int, now_ms: int, metadata_offset: int = -1
    ) -> None:
        """Renew a broker's session after a heartbeat.

        `metadata_offset` is the last metadata offset that the broker has applied.
        """
        session = self._sessions.get(broker_id)
        if session is None or session.broker_epoch != broker_epoch:
            session = self._sessions[broker_id] = _Session(broker_epoch, now_ms)
        session.contact_ms = now_ms
        session.has_heartbeat = True
        session.metadata_offset = max(session.metadata_offset, metadata_offset)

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
        if session is not None and session.broker_epoch == broker_epoch:
            del self._sessions[broker_id]

    def expired(self, brokers: Iterable[BrokerImage], now_ms: int) -> BrokerImage | None:
        """Return the first unfenced broker whose session has expired, or None."""
        for broker in brokers:
            if not broker.fenced and self._expiry_ms(broker) <= now_ms:
                return broker
        return None

    def next_expiry_ms(self, brokers: Iterable[BrokerImage]) -> float:
        """Return the earliest time at which an unfenced broker's session expires if no further
        heartbeat arrives, or infinity if no session can expire.
        """
        return min(
            (self._expiry_ms(broker) for broker in brokers if not broker.fenced), default=inf
        )

    def _expiry_ms(self, broker: BrokerImage) -> float:
        if broker.broker_id == self._own_id:
            return inf
        session = self._sessions.get(broker.broker_id)
        if session is None or session.broker_epoch != broker.epoch:
            return -inf
        return session.contact_ms + self._timeout_ms
