"""Merges the metadata and the rule sets that apply to a new schema version.

They can come from the request, from the subject's previous version and from the subject's config.
The registry only stores the rules. The clients' serializers execute them.
"""

from typing import Any, Final

from minikafka.registry.core.content import Content, Json, canonical, expanded
from minikafka.registry.core.records import Version

RULE_LISTS: Final = ("migrationRules", "domainRules", "encodingRules")
_VERSION: Final = "confluent:version"
"""A metadata property that the registry sets to the number of each new version that has it."""


def numbered(content: Content, number: int) -> Content:
    """Return `content` as it is stored in the version `number`."""
    metadata = merge_metadata(expanded(content.metadata), {"properties": {_VERSION: str(number)}})
    has_number = _VERSION in content.properties
    return content._replace(metadata=canonical(metadata)) if has_number else content


def has_metadata(version: Version, wanted: str) -> bool:
    """Return whether a version has the `wanted` metadata, in which its number is optional."""
    stored, own = version.content.metadata, {"properties": {_VERSION: str(version.version)}}
    return stored == wanted or (
        merge_metadata(expanded(stored), own) == merge_metadata(own, expanded(wanted))
    )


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
