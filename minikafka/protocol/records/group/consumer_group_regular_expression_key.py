"""The schema of the key of record type 16 in `__consumer_offsets`.

A record of this type stores the topics that match a consumer group's regular expression.
"""

from __future__ import annotations

from minikafka.protocol.types import Message, String


class ConsumerGroupRegularExpressionKey(Message, api_key=16, versions=(0, 0)):
    group_id: String = ""
    regular_expression: String = ""
