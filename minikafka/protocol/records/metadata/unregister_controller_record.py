"""The schema of metadata record type 29, which removes a controller's registration (KIP-1312)."""

from __future__ import annotations

from minikafka.protocol.types import Int32, Message


class UnregisterControllerRecord(Message, api_key=29, versions=(0, 0), flexible=0):
    controller_id: Int32 = 0
