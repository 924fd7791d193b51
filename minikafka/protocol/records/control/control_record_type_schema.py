"""The schema of the key of a control record, which identifies the type of the record."""

from __future__ import annotations

from minikafka.protocol.types import Int16, Message


class ControlRecordTypeSchema(Message, versions=(0, 0)):
    type: Int16 = 0
