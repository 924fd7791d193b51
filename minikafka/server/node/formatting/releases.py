"""Maps Kafka releases to their metadata.version and to the default features of a new cluster."""

from typing import Final

from minikafka.server.metadata.features import (
    ELIGIBLE_LEADER_REPLICAS,
    GROUP_VERSION,
    KRAFT_VERSION,
    SHARE_VERSION,
    STREAMS_VERSION,
    TRANSACTION_VERSION,
)
from minikafka.server.node.formatting.errors import FormatError

_LOWEST: Final = 7
_RELEASES: Final = (
    *("3.3-IV3", "3.4-IV0", "3.5-IV0", "3.5-IV1", "3.5-IV2", "3.6-IV0", "3.6-IV1", "3.6-IV2"),
    *("3.7-IV0", "3.7-IV1", "3.7-IV2", "3.7-IV3", "3.7-IV4", "3.8-IV0", "3.9-IV0", "4.0-IV0"),
    *("4.0-IV1", "4.0-IV2", "4.0-IV3", "4.1-IV0", "4.1-IV1", "4.2-IV0", "4.2-IV1", "4.3-IV0"),
    *("4.4-IV0", "4.4-IV1", "4.4-IV2"),
)
"""Kafka's names for the levels of metadata.version, starting at level 7."""

_DEFAULT_FEATURES: Final = (
    (KRAFT_VERSION, 1, 21),
    (TRANSACTION_VERSION, 2, 24),
    (GROUP_VERSION, 1, 22),
    (ELIGIBLE_LEADER_REPLICAS, 1, 26),
    (SHARE_VERSION, 1, 28),
    (SHARE_VERSION, 2, 31),
    (STREAMS_VERSION, 1, 29),
)
"""The default feature levels of new clusters. Each tuple holds a feature, a level, and the first
metadata.version at which new clusters enable that level. The tuples are in the order in which Kafka
prints the features.
"""


def release_name(metadata_version: int) -> str | None:
    """Return the name of a metadata.version, such as "4.3-IV0" for 30, or None if it is unknown."""
    position = metadata_version - _LOWEST
    return _RELEASES[position] if 0 <= position < len(_RELEASES) else None


def release_level(release: str) -> int:
    """Return the metadata.version of a release, such as 30 for "4.3-IV0", "4.3" or "4.3.1".

    Raises FormatError if the release is unknown.
    """
    line = ".".join(release.split(".")[:2])
    found = [number for number, name in enumerate(_RELEASES) if line in (name, name[:3])]
    if not found:
        raise FormatError(
            f"Unknown metadata.version '{release}'. Supported metadata.version are: "
            + ", ".join(_RELEASES)
        )
    return _LOWEST + found[-1]


def default_features(metadata_version: int) -> dict[str, int]:
    """Return the feature levels of a new Apache Kafka cluster, excluding metadata.version."""
    levels = {name: 0 for name, _, _ in _DEFAULT_FEATURES}
    return levels | {
        name: level for name, level, since in _DEFAULT_FEATURES if metadata_version >= since
    }
