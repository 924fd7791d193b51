"""Implements the `version-mapping` and `feature-dependencies` actions of `minikafka storage`."""

import re
from collections.abc import Iterator
from typing import Final

from minikafka.cli.exits import ToolError
from minikafka.server.metadata.features import (
    ELIGIBLE_LEADER_REPLICAS,
    METADATA_VERSION,
    SUPPORTED,
)
from minikafka.server.metadata.record_versions import FEATURE_4_0_IV1
from minikafka.server.node.formatting.releases import default_features, release_level, release_name

_NEEDED: Final = {(ELIGIBLE_LEADER_REPLICAS, 1): {METADATA_VERSION: FEATURE_4_0_IV1}}
"""Maps each (feature, level) pair that depends on other features to the levels that those features
must have.
"""


def version_mapping(release: str | None) -> Iterator[str]:
    """Yield one line per feature with its default level in a release, by default the newest one.

    Raises ToolError if the release is unknown.
    """
    level = SUPPORTED[METADATA_VERSION][1] if release is None else release_level(release)
    yield f"{METADATA_VERSION}={level} ({release or release_name(level)})"
    for name, found in default_features(level).items():
        yield f"{name}={found}"


def feature_dependencies(words: list[str]) -> Iterator[str]:
    """Yield lines that describe the dependencies of each `FEATURE=LEVEL` argument.

    Raises ToolError at the first invalid argument.
    """
    for word in words:
        name, level = _feature_level(word)
        shown, needed = _shown(name, level), _NEEDED.get((name, level))
        if needed is None:
            yield f"{shown} has no dependencies."
            continue
        yield f"{shown} requires:"
        for other, least in needed.items():
            yield f"    {_shown(other, least)}"


def _feature_level(word: str) -> tuple[str, int]:
    name, equals, text = (part.strip() for part in word.partition("="))
    if not equals:
        raise ToolError(
            f"Invalid feature format: {word}. Expected format: 'feature=version' "
            "(e.g. 'group.version=1')"
        )
    if not re.fullmatch(r"[+-]?[0-9]+", text):
        raise ToolError(f"Invalid version format: {text} for feature {name}")
    level = int(text)
    if name not in SUPPORTED:
        raise ToolError(f"Unknown feature: {name}")
    lowest, highest = SUPPORTED[name]
    if not lowest <= level <= highest:
        if name == METADATA_VERSION:
            raise ToolError(f"Unknown {METADATA_VERSION} {level}")
        raise ToolError(f"Feature level {level} is not supported for feature {name}")
    return name, level


def _shown(name: str, level: int) -> str:
    release = f" ({release_name(level)})" if name == METADATA_VERSION else ""
    return f"{name}={level}{release}"
