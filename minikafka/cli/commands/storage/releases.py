"""Kafka's releases: their metadata.version, and the features that a cluster of each begins with."""

from __future__ import annotations

from typing import Final

from minikafka.cli.exits import ToolError
from minikafka.server.metadata.features import (
    ELIGIBLE_LEADER_REPLICAS,
    GROUP_VERSION,
    KRAFT_VERSION,
    SHARE_VERSION,
    STREAMS_VERSION,
    TRANSACTION_VERSION,
)

_LOWEST: Final = 7
_RELEASES: Final = (
    *("3.3-IV3", "3.4-IV0", "3.5-IV0", "3.5-IV1", "3.5-IV2", "3.6-IV0", "3.6-IV1", "3.6-IV2"),
    *("3.7-IV0", "3.7-IV1", "3.7-IV2", "3.7-IV3", "3.7-IV4", "3.8-IV0", "3.9-IV0", "4.0-IV0"),
    *("4.0-IV1", "4.0-IV2", "4.0-IV3", "4.1-IV0", "4.1-IV1", "4.2-IV0", "4.2-IV1", "4.3-IV0"),
)
"""metadata.version 7 and so on, by the names that Kafka gives them."""

_BEGUN_WITH: Final = (
    (KRAFT_VERSION, 1, 21),
    (TRANSACTION_VERSION, 2, 24),
    (GROUP_VERSION, 1, 22),
    (ELIGIBLE_LEADER_REPLICAS, 1, 26),
    (SHARE_VERSION, 1, 28),
    (STREAMS_VERSION, 1, 29),
)
"""(feature, level, the first metadata.version whose new clusters have it), in Kafka's order."""


def release_name(metadata_version: int) -> str | None:
    """`4.3-IV0` for 30; None for what is not known."""
    position = metadata_version - _LOWEST
    return _RELEASES[position] if 0 <= position < len(_RELEASES) else None


def release_level(release: str) -> int:
    """30 for `4.3-IV0`, `4.3` or `4.3.1`; ToolError."""
    line = ".".join(release.split(".")[:2])
    found = [number for number, name in enumerate(_RELEASES) if line in (name, name[:3])]
    if not found:
        raise ToolError(
            f"Unknown metadata.version '{release}'. Supported metadata.version are: "
            + ", ".join(_RELEASES)
        )
    return _LOWEST + found[-1]


def features_begun_with(metadata_version: int) -> dict[str, int]:
    """Level by feature of a new cluster of Apache Kafka's, metadata.version left out."""
    return {name: level if metadata_version >= since else 0 for name, level, since in _BEGUN_WITH}
