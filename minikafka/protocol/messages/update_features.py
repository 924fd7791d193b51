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
    # Whether to only validate the request, without changing anything.
    validate_only: Annotated[Bool, since(1)] = False


class FeatureUpdateKey(Struct):
    feature: String = ""
    # The new level of the feature. A value below 1 disables the feature.
    max_version_level: Int16 = 0
    # Replaced by `upgrade_type` in version 1.
    allow_downgrade: Annotated[Bool, until(0)] = False
    # 1 allows only an upgrade (the default), 2 a lossless downgrade, and 3 a lossy downgrade.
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
