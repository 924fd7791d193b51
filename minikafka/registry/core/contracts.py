"""Merges the metadata and the rule sets that apply to a new schema version.

They can come from the request, from the subject's previous version and from the subject's config.
The registry only stores the rules. The clients' serializers execute them.
"""

from typing import Any, Final

from minikafka.registry.core.content import Json

RULE_LISTS: Final = ("migrationRules", "domainRules", "encodingRules")


def merge_metadata(*layers: Json | None) -> Json:
    """Merge several metadata documents into one.

    If a tag or a property occurs in more than one document, the last one wins.
    """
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
    """Merge several rule sets into one.

    A rule replaces a rule with the same name from an earlier rule set.
    """
    merged: dict[str, Any] = {}
    for layer in filter(None, layers):
        earlier, merged = merged, {**merged, **layer}
        for name in RULE_LISTS:
            rules = layer.get(name) or []
            names = {rule.get("name") for rule in rules}
            kept = [rule for rule in earlier.get(name, ()) if rule.get("name") not in names]
            merged[name] = kept + rules
    return merged
