"""The metric for stored dynamic configs that are not in effect on a node."""

from collections.abc import Mapping

from minikafka.server.metrics.exposition import Exposition, label


def write_unapplied_configs(out: Exposition, by_reason: Mapping[str, bool]) -> None:
    family = out.gauge(
        "minikafka_dynamic_configs_unapplied",
        "1 if a stored dynamic config is not in effect on this node for this reason, otherwise 0.",
    )
    for reason, is_unapplied in by_reason.items():
        family.add(is_unapplied, label("reason", reason))
