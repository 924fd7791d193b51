"""The schema of metadata record type 14, which sets or removes a client quota."""

from __future__ import annotations

from minikafka.protocol.types import FRESH, Bool, Float64, Message, String, Struct


class ClientQuotaRecord(Message, api_key=14, versions=(0, 0), flexible=0):
    entity: list[EntityData] = FRESH
    key: String = ""
    # The unit depends on `key`. With `remove`, the value has no effect.
    value: Float64 = 0.0
    remove: Bool = False


class EntityData(Struct):
    entity_type: String = ""
    # Null stands for the default, which covers the entities that have no quota of their own.
    entity_name: String | None = ""
