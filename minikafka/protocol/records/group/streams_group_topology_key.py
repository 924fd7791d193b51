"""The schema of the key of record type 23 in `__consumer_offsets`.

A record of this type stores a streams group's subtopologies and their topics.
"""

from __future__ import annotations

from minikafka.protocol.types import Message, String


class StreamsGroupTopologyKey(Message, api_key=23, versions=(0, 0)):
    group_id: String = ""
