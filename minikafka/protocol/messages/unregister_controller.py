"""Schemas of the UnregisterController API (key 94), which removes the registration of a
decommissioned controller (KIP-1312).
"""

from __future__ import annotations

from minikafka.protocol.types import Int16, Int32, Message, String


class UnregisterControllerRequest(Message, api_key=94, versions=(0, 0), flexible=0):
    controller_id: Int32 = 0


class UnregisterControllerResponse(Message, api_key=94, versions=(0, 0), flexible=0):
    throttle_time_ms: Int32 = 0
    error_code: Int16 = 0
    error_message: String | None = ""
