"""The schema of metadata record type 28, which clears the eligible leader replicas of one topic or
of all topics (KIP-966).
"""

from __future__ import annotations

from minikafka.protocol.types import Message, String


class ClearElrRecord(Message, api_key=28, versions=(0, 0), flexible=0):
    # An empty name stands for every topic.
    topic_name: String = ""
