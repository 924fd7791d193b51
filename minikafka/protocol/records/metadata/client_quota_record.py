"""The schema of metadata record type 14, which sets or removes a client quota."""

from __future__ import annotations

from minikafka.protocol.types import FRESH, Bool, Float64, Message, String, Struct


class ClientQuotaRecord(Message, api_key=14, versions=(0, 0), flexible=0):
    entity: list[EntityData] = FRESH
    key: String = ""
    # The value to set, which is ignored if the quota is removed.
    value: Float64 = 0.0
    remove: Bool = False


class EntityData(Struct):
    entity_type: String = ""
    # The name of the entity, or null for the default entity.
    entity_name: String | None = ""
