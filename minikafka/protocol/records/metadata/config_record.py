"""The schema of metadata record type 4, which sets a config, or deletes it if the value is null."""

from __future__ import annotations

from minikafka.protocol.types import Int8, Message, String


class ConfigRecord(Message, api_key=4, versions=(0, 0), flexible=0):
    resource_type: Int8 = 0
    resource_name: String = ""
    name: String = ""
    value: String | None = ""
