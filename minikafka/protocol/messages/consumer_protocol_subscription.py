"""The schema of the subscription of a member of a classic consumer group.

JoinGroup carries it as bytes, prefixed with an int16 version. Of a newer version, only the known
fields are read.

- Version 1 adds `owned_partitions` for cooperative rebalancing (KIP-429).
- Version 2 adds `generation_id`, which shows whether `owned_partitions` is stale.
- Version 3 lets the assignor prefer partitions with a replica in the member's `rack_id` (KIP-881).
"""

from __future__ import annotations

from typing import Annotated

from minikafka.protocol.types import FRESH, Bytes, Int32, Message, String, Struct, ignorable, since


class ConsumerProtocolSubscription(Message, versions=(0, 3)):
    topics: list[String] = FRESH
    user_data: Bytes | None = None
    owned_partitions: Annotated[list[TopicPartition], since(1), ignorable] = FRESH
    generation_id: Annotated[Int32, since(2), ignorable] = -1
    rack_id: Annotated[String | None, since(3), ignorable] = None


class TopicPartition(Struct):
    topic: String = ""
    partitions: list[Int32] = FRESH
