"""The schema of the value of record type 16 in `__consumer_offsets`.

A record of this type stores the topics that match a consumer group's regular expression.
"""

from __future__ import annotations

from minikafka.protocol.types import FRESH, Int64, Message, String


class ConsumerGroupRegularExpressionValue(Message, api_key=16, versions=(0, 0), flexible=0):
    topics: list[String] = FRESH
    version: Int64 = 0
    timestamp: Int64 = 0
