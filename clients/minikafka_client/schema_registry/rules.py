"""Finds a schema's data contract rules, which the SDK does not run.

Confluent's serializers run these rules on each record, for example to encrypt its fields.
"""

import logging
from collections.abc import Container, Mapping
from typing import Any, Final

logger = logging.getLogger("minikafka_client")

ENCRYPTIONS: Final = ("ENCRYPT", "ENCRYPT_PAYLOAD")


def warn_of_rules(document: Mapping[str, Any]) -> None:
    """Log a warning if the schema in a response of the registry has enabled rules."""
    if names := [each.get("name") for each in _enabled_rules(document)]:
        logger.warning(
            "%s has data contract rules, which are not applied: %s; records are not checked "
            "against them, and encrypted fields are not decrypted",
            document.get("subject") or "a schema",
            names,
        )


def write_transforms(document: Mapping[str, Any], types: Container[str] | None = None) -> list[str]:
    """Return the names of the rules that must change a record before it is written.

    A rule that omits its kind or its mode counts, because it might protect a field. If `types` is
    given, only the rules of those types count.
    """
    return [
        str(each.get("name"))
        for each in _enabled_rules(document)
        if each.get("kind") in (None, "TRANSFORM")
        and each.get("mode") in (None, "WRITE", "WRITEREAD")
        and (types is None or each.get("type") in types)
    ]


def _enabled_rules(document: Mapping[str, Any]) -> list[Mapping[str, Any]]:
    rule_set = document.get("ruleSet") or {}
    rules = [*(rule_set.get("domainRules") or ()), *(rule_set.get("encodingRules") or ())]
    return [each for each in rules if not each.get("disabled")]
