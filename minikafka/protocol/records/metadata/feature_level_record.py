"""The schema of metadata record type 12, which sets the finalized level of a feature."""

from __future__ import annotations

from minikafka.protocol.types import Int16, Message, String


class FeatureLevelRecord(Message, api_key=12, versions=(0, 0), flexible=0):
    name: String = ""
    # Level 0 turns the feature off.
    feature_level: Int16 = 0
