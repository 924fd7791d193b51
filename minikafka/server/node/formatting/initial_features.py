"""Computes a new cluster's feature levels from the `--release-version` and `--feature` options of
`minikafka storage format`.
"""

from collections.abc import Iterable, Mapping

from minikafka.server.metadata.features import (
    BOOTSTRAP_LEVELS,
    ELIGIBLE_LEADER_REPLICAS,
    KRAFT_VERSION,
    METADATA_VERSION,
    SUPPORTED,
)
from minikafka.server.metadata.record_versions import FEATURE_4_0_IV1
from minikafka.server.node.formatting.errors import FormatError, OptionError
from minikafka.server.node.formatting.releases import default_features, release_level


def initial_levels(release: str | None, features: Iterable[str]) -> dict[str, int]:
    """Return the feature levels of a new cluster, given the `--release-version` and `--feature`
    options of `minikafka storage format`. The first entry is metadata.version.

    Features at level 0 are omitted, except for an explicitly requested kraft.version. If `release`
    is None, the defaults of this minikafka version apply. Raises OptionError or FormatError for
    invalid options.
    """
    levels = dict(BOOTSTRAP_LEVELS)
    if release is not None:
        levels[METADATA_VERSION] = release_level(release)
    given: dict[str, int] = {}
    for word in features:
        name, equals, level = word.partition("=")
        if not equals or not level.isdecimal():
            raise OptionError(f"--feature expects FEATURE=LEVEL, not {word!r}")
        if name == METADATA_VERSION and release is not None:
            raise OptionError("use --release-version or --feature metadata.version, not both")
        given[name] = _supported(name, int(level))
    levels |= given
    defaults = default_features(levels[METADATA_VERSION])
    levels |= {name: defaults[name] for name in levels.keys() & defaults.keys() - given.keys()}
    if levels.get(ELIGIBLE_LEADER_REPLICAS) and levels[METADATA_VERSION] < FEATURE_4_0_IV1:
        raise FormatError(f"{ELIGIBLE_LEADER_REPLICAS} needs {METADATA_VERSION} {FEATURE_4_0_IV1}.")
    return {name: level for name, level in levels.items() if level > 0 or name == KRAFT_VERSION}


def check_kraft_version(levels: dict[str, int], *, dynamic: bool) -> None:
    """Remove kraft.version from `levels`, because it is not stored as a feature record.

    Raises FormatError if its level contradicts the choice of a static or dynamic quorum.
    """
    given = levels.pop(KRAFT_VERSION, None)
    if given is not None and (given == 1) != dynamic:
        raise FormatError(
            f"kraft.version {given} contradicts the other options: it must be 1 with "
            "--standalone, --initial-controllers or --no-initial-controllers, and 0 otherwise."
        )


def _supported(name: str, level: int, table: Mapping[str, tuple[int, int]] = SUPPORTED) -> int:
    if name not in table:
        raise FormatError(f"Unsupported feature: {name}. Supported features are: {_names(table)}")
    lowest, highest = table[name]
    if not lowest <= level <= highest:
        raise FormatError(
            f"{name} {level} is not supported: this version supports levels {lowest} to {highest}."
        )
    return level


def _names(table: Mapping[str, tuple[int, int]]) -> str:
    return ", ".join(sorted(table))
