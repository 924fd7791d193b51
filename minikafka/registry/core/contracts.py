"""Combines the metadata and rule sets of a request, of the previous version and of the config.

The registry only stores them. The serializers of the clients run the rules.
"""

from typing import Any, Final

from minikafka.registry.core.content import Json

RULE_LISTS: Final = ("migrationRules", "domainRules", "encodingRules")


def merge_metadata(*layers: Json | None) -> Json:
    """Merge metadata. For a tag or a property, a later layer overrides the earlier ones."""
    merged: dict[str, Any] = {}
    for layer in filter(None, layers):
        earlier, merged = merged, {**merged, **layer}
        for name in ("tags", "properties"):
            merged[name] = {**(earlier.get(name) or {}), **(layer.get(name) or {})}
        merged["sensitive"] = sorted(
            {*(earlier.get("sensitive") or ()), *(layer.get("sensitive") or ())}
        )
    return merged


def merge_rule_sets(*layers: Json | None) -> Json:
    """Merge rule sets. A rule replaces an earlier layer's rule that has the same name."""
    merged: dict[str, Any] = {}
    for layer in filter(None, layers):
        earlier, merged = merged, {**merged, **layer}
        for name in RULE_LISTS:
            rules = layer.get(name) or []
            names = {rule.get("name") for rule in rules}
            kept = [rule for rule in earlier.get(name, ()) if rule.get("name") not in names]
            merged[name] = kept + rules
    return merged
