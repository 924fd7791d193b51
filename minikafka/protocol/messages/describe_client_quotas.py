"""Schemas of the DescribeClientQuotas API (key 48), which lists the client quotas that match a
filter (KIP-546).
"""

from __future__ import annotations

from minikafka.protocol.types import (
    FRESH,
    Bool,
    Float64,
    Int8,
    Int16,
    Int32,
    Message,
    String,
    Struct,
)


class DescribeClientQuotasRequest(Message, api_key=48, versions=(0, 1), flexible=1):
    components: list[ComponentData] = FRESH
    strict: Bool = False


class ComponentData(Struct):
    entity_type: String = ""
    # 0 selects the name in `match`, 1 selects the default entity, and 2 ignores the name.
    match_type: Int8 = 0
    # Type 0 requires a name, and the other types require null.
    match: String | None = ""


class DescribeClientQuotasResponse(Message, api_key=48, versions=(0, 1), flexible=1):
    throttle_time_ms: Int32 = 0
    error_code: Int16 = 0
    error_message: String | None = ""
    entries: list[EntryData] | None = FRESH


class EntryData(Struct):
    entity: list[EntityData] = FRESH
    values: list[ValueData] = FRESH


class EntityData(Struct):
    entity_type: String = ""
    # Null stands for the default, which covers the entities that have no quota of their own.
    entity_name: String | None = ""


class ValueData(Struct):
    key: String = ""
    value: Float64 = 0.0
