"""Schemas of the AlterClientQuotas API (key 49), which sets and removes client quotas (KIP-546)."""

from __future__ import annotations

from minikafka.protocol.types import FRESH, Bool, Float64, Int16, Int32, Message, String, Struct


class AlterClientQuotasRequest(Message, api_key=49, versions=(0, 1), flexible=1):
    entries: list[AlterClientQuotasRequestEntryData] = FRESH
    validate_only: Bool = False


class AlterClientQuotasRequestEntryData(Struct):
    entity: list[EntityData] = FRESH
    ops: list[OpData] = FRESH


class EntityData(Struct):
    entity_type: String = ""
    # Null stands for the default, which covers the entities that have no quota of their own.
    entity_name: String | None = ""


class OpData(Struct):
    key: String = ""
    # The unit depends on `key`. With `remove`, the value has no effect.
    value: Float64 = 0.0
    remove: Bool = False


class AlterClientQuotasResponse(Message, api_key=49, versions=(0, 1), flexible=1):
    throttle_time_ms: Int32 = 0
    entries: list[AlterClientQuotasResponseEntryData] = FRESH


class AlterClientQuotasResponseEntryData(Struct):
    error_code: Int16 = 0
    error_message: String | None = ""
    entity: list[EntityData] = FRESH
