"""The schema of the value of record type 6 in `__consumer_offsets`.

A record of this type stores the epoch of a consumer group's target assignment.
"""

from __future__ import annotations

from typing import Annotated

from minikafka.protocol.types import Int32, Int64, Message, ignorable, tag


class ConsumerGroupTargetAssignmentMetadataValue(Message, api_key=6, versions=(0, 0), flexible=0):
    assignment_epoch: Int32 = 0
    # The Unix time in milliseconds from which the interval until the next assignment counts.
    assignment_timestamp: Annotated[Int64, tag(0, 0), ignorable] = 0
