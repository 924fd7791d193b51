"""Schemas of the UpdateFeatures API (key 57), which raises or lowers finalized feature levels
(KIP-584).

- Version 1 adds `validate_only`.
- Version 2 no longer returns a result for each feature.
"""

from __future__ import annotations

from typing import Annotated

from minikafka.protocol.types import (
    FRESH,
    Bool,
    Int8,
    Int16,
    Int32,
    Message,
    String,
    Struct,
    ignorable,
    since,
    until,
)


class UpdateFeaturesRequest(Message, api_key=57, versions=(0, 2), flexible=0):
    timeout_ms: Int32 = 60000
    feature_updates: list[FeatureUpdateKey] = FRESH
    validate_only: Annotated[Bool, since(1)] = False


class FeatureUpdateKey(Struct):
    feature: String = ""
    # Level 0 turns the feature off.
    max_version_level: Int16 = 0
    # The controller treats true as SAFE_DOWNGRADE, and false as UPGRADE.
    allow_downgrade: Annotated[Bool, until(0)] = False
    # An `UpgradeType`: UPGRADE (1), SAFE_DOWNGRADE (2) or UNSAFE_DOWNGRADE (3).
    upgrade_type: Annotated[Int8, since(1)] = 1


class UpdateFeaturesResponse(Message, api_key=57, versions=(0, 2), flexible=0):
    throttle_time_ms: Int32 = 0
    error_code: Int16 = 0
    error_message: String | None = ""
    results: Annotated[list[UpdatableFeatureResult], until(1), ignorable] = FRESH


class UpdatableFeatureResult(Struct):
    feature: String = ""
    error_code: Int16 = 0
    error_message: String | None = ""
