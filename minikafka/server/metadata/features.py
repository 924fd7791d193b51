"""Defines the cluster's features and their levels (KIP-584).

The finalized level of each feature is cluster state, stored in `MetadataImage.features`.
`SUPPORTED` lists the level ranges that this node supports and advertises in BrokerRegistration and
ApiVersions.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from minikafka.protocol.errors import ErrorCode, KafkaError

if TYPE_CHECKING:
    from collections.abc import Mapping

METADATA_VERSION: Final = "metadata.version"
KRAFT_VERSION: Final = "kraft.version"
ELIGIBLE_LEADER_REPLICAS: Final = "eligible.leader.replicas.version"
GROUP_VERSION: Final = "group.version"
SHARE_VERSION: Final = "share.version"
STREAMS_VERSION: Final = "streams.version"
TRANSACTION_VERSION: Final = "transaction.version"

SUPPORTED: Final[dict[str, tuple[int, int]]] = {
    METADATA_VERSION: (7, 33),  # 3.3-IV3 to 4.4-IV2
    KRAFT_VERSION: (0, 1),  # 1: dynamic voters (KIP-853)
    ELIGIBLE_LEADER_REPLICAS: (0, 1),  # KIP-966
    GROUP_VERSION: (0, 1),  # 1: KIP-848
    SHARE_VERSION: (0, 2),  # 1: KIP-932; 2: dead-letter queues (KIP-1191)
    STREAMS_VERSION: (0, 1),  # 1: KIP-1071
    TRANSACTION_VERSION: (0, 2),  # 1: tagged log records; 2: KIP-890
}

BOOTSTRAP_LEVELS: Final[tuple[tuple[str, int], ...]] = tuple(
    (name, SUPPORTED[name][1])
    for name in (
        METADATA_VERSION,
        ELIGIBLE_LEADER_REPLICAS,
        GROUP_VERSION,
        SHARE_VERSION,
        STREAMS_VERSION,
        TRANSACTION_VERSION,
    )
)
"""The (feature name, level) pairs that a newly formatted cluster starts with, in the order of
Kafka's format tool.

kraft.version is not included, because it is stored in a control record.
"""

PROVISIONAL_LEVELS: Final[Mapping[str, int]] = dict(BOOTSTRAP_LEVELS) | {
    METADATA_VERSION: 30,
    SHARE_VERSION: 1,
}
"""The levels of Kafka's previous release. A cluster whose voters have formatted themselves uses
them until all voters are known to support `BOOTSTRAP_LEVELS`.

See docs/design/quorum.md#initial-feature-levels.
"""
PROVISIONAL_BOOTSTRAP: Final = "Bootstrap records with provisional feature levels"
"""The name of the metadata transaction that starts such a cluster."""


def supports_bootstrap_levels(ranges: Mapping[str, tuple[int, int]]) -> bool:
    """Return whether a node supports the feature levels that a newly formatted cluster starts with.

    `ranges` maps each feature to the lowest and the highest level that the node supports.
    """
    return all(ranges.get(name, (0, 0))[1] >= level for name, level in BOOTSTRAP_LEVELS)


def available_upgrades(finalized: Mapping[str, int]) -> dict[str, int]:
    """Return the features whose level in `finalized` is lower than it would be in a new cluster.

    The result maps each of these features to its level in a new cluster.
    """
    return {name: level for name, level in BOOTSTRAP_LEVELS if finalized.get(name, 0) < level}


def steps_to_enable_elr(min_isr: int | None = None) -> str:
    """Return the two steps that enable eligible leader replicas without changing the minimum ISR.

    Without the first step, the controller stores its own `min.insync.replicas` for all brokers, and
    a separate controller often has the default of 1. `min_isr` is the brokers' value, if known.
    """
    return (
        "store the brokers' present min.insync.replicas cluster-wide, unless a value is stored, "
        f"with `minikafka configs alter broker --set min.insync.replicas={min_isr or 'N'}`, and "
        f"only then run `minikafka cluster features --upgrade {ELIGIBLE_LEADER_REPLICAS}=1`, which "
        "deletes the values of single brokers"
    )


def require_feature(finalized: Mapping[str, int], name: str) -> None:
    """Raise `UNSUPPORTED_VERSION` if a feature is disabled. The message says how to enable it."""
    if not finalized.get(name):
        raise KafkaError(
            ErrorCode.UNSUPPORTED_VERSION,
            f"The feature {name} is disabled in this cluster. To enable it, run: "
            f"minikafka cluster features --upgrade {name}=1",
        )


def unsupported_features(finalized: dict[str, int]) -> list[tuple[str, int]]:
    return [
        (name, level)
        for name, level in finalized.items()
        if not SUPPORTED.get(name, (0, 0))[0] <= level <= SUPPORTED.get(name, (0, 0))[1]
    ]
