"""The schema of the key of record type 2 in `__consumer_offsets`.

A record of this type stores a classic group's generation, protocol, leader, members, subscriptions
and assignments.
"""

from __future__ import annotations

from minikafka.protocol.types import Message, String


class GroupMetadataKey(Message, api_key=2, versions=(0, 0)):
    group: String = ""
