"""The schema of the value of a transaction's commit or abort marker."""

from __future__ import annotations

from minikafka.protocol.types import Int32, Message


class EndTxnMarker(Message, versions=(0, 0)):
    # The leader epoch of the coordinator's partition of `__transaction_state`. It fences the
    # markers of a former coordinator.
    coordinator_epoch: Int32 = 0
