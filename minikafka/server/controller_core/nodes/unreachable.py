"""Tells the death of a broker from a network failure that several brokers share.

Every controller, including standbys, records here what happens to its connections to the brokers
(docs/design/quorum.md#shared-failures).

Brokers that refuse connections together are not always left to their sessions, because two killed
processes, as on one host, would keep their partitions unavailable for nine seconds.
"""

from __future__ import annotations

from math import inf
from typing import TYPE_CHECKING, Final

from minikafka.server.controller_core.nodes.sessions import MIN_ABSENCE_MS, Absence

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable

    from minikafka.server.metadata.image import BrokerImage

_SAME_FAILURE_MS: Final = MIN_ABSENCE_MS
"""Connections that close less than this far apart may have a common cause."""
_RECONNECT_MS: Final = 500
"""A broker that is reached again within this time has not left. Brokers close idle connections
regularly, with TLS or SASL every 30 seconds.
"""


class UnreachableBrokers:
    """The registered brokers that have closed their connections and have not been reached since.

    `dead` maps the id of each broker that refuses connections to its broker epoch. `absences` has
    the other brokers. `never_reached` has the brokers that this node has not reached since they
    registered their endpoint, for example because it does not know their listener.

    A proxy can imitate all of that, so only the brokers in `exited` are fenced early. It has the
    epoch of each broker that has closed a trusted lifeline (docs/design/quorum.md#lifelines).
    """

    def __init__(self) -> None:
        self.dead: dict[int, int] = {}
        self.absences: dict[int, Absence] = {}
        self.never_reached: set[int] = set()
        self.exited: dict[int, int] = {}
        self._left_ms: dict[int, int] = {}
        """When each broker's latest absence began, if it has ended with a return or a death."""

    def has_left(self, broker_id: int) -> bool:
        """Return whether a broker has closed its connection and has not been reached since."""
        return broker_id in self.absences or broker_id in self.dead

    def has_exited(self, broker_id: int, broker_epoch: int) -> bool:
        """Return whether a broker has closed its lifeline of this epoch, and opened no other."""
        return self.exited.get(broker_id) == broker_epoch

    def refused(self, broker_id: int, broker_epoch: int) -> None:
        """Record that a broker refuses connections."""
        if absence := self.absences.pop(broker_id, None):
            self._left_ms[broker_id] = absence.closed_ms
        self.dead[broker_id] = broker_epoch

    def reached(self, broker_id: int, now_ms: int) -> None:
        """Record that a broker has accepted a connection.

        If it had seemed dead, the refusals that began at the same time prove nothing either. Those
        brokers are then only absent.
        """
        self.never_reached.discard(broker_id)
        absence = self.absences.pop(broker_id, None)
        if absence is not None and now_ms - absence.closed_ms >= _RECONNECT_MS:
            self._left_ms[broker_id] = absence.closed_ms
        if self.dead.pop(broker_id, None) is not None:
            for other in self._left_around(self._left_ms.get(broker_id, inf)) & self.dead.keys():
                self.absences[other] = Absence(self.dead.pop(other), self._left_ms[other], now_ms)

    def forget(self, broker_id: int) -> None:
        """Forget what is known about a broker, before it is watched anew or no longer at all."""
        self.dead.pop(broker_id, None)
        self.absences.pop(broker_id, None)
        self.never_reached.discard(broker_id)
        self._left_ms.pop(broker_id, None)

    def lone_absences(self) -> dict[int, Absence]:
        """Return the absences of the brokers that did not leave together with another broker.

        Brokers that have returned count too. Otherwise, the last broker to be reached after a
        network failure would seem to have vanished alone.
        """
        return {
            broker_id: absence
            for broker_id, absence in self.absences.items()
            if self._left_around(absence.closed_ms) == {broker_id}
        }

    def can_fail_over(self, brokers: Iterable[BrokerImage], voter_ids: Collection[int]) -> bool:
        """Return whether the cluster can work without the brokers that have left.

        If it cannot, fencing them early helps no client, and loses records if the cause is a
        network failure. A broker that was never reached may have left unnoticed.
        """
        unfenced = {broker.broker_id for broker in brokers if not broker.fenced}
        left = set(filter(self.has_left, unfenced))
        have_all_left = len(unfenced) > 1 and bool(left) and unfenced <= left | self.never_reached
        remaining_voters = sum(not self.has_left(voter_id) for voter_id in voter_ids)
        return not have_all_left and 2 * remaining_voters > len(voter_ids)

    def _left_around(self, moment_ms: float) -> set[int]:
        absent = ((broker_id, each.closed_ms) for broker_id, each in self.absences.items())
        return {
            broker_id
            for broker_id, left_ms in (*absent, *self._left_ms.items())
            if abs(left_ms - moment_ms) < _SAME_FAILURE_MS
        }
