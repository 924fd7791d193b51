"""Fills placeholders such as `{bootstrap}` in a user's commands, variables and records."""

import re
from collections.abc import Mapping
from typing import Final

ADDRESS_PARTS: Final = ("bootstrap", "host", "port", "registry")
_PLACEHOLDER: Final = re.compile(r"(?<!\$)\{([\w.-]+)\}")
"""A name in braces after `$` is a variable of a shell, of Maven or of JavaScript."""


def fill(template: object, values: Mapping[str, object]) -> str:
    """Replace the placeholders that `values` names, and leave all other braces alone."""
    return _PLACEHOLDER.sub(lambda found: str(values.get(found[1], found[0])), str(template))


def names_in(*templates: object) -> set[str]:
    """Return the names of the placeholders in any of the templates."""
    return {name for each in templates for name in _PLACEHOLDER.findall(str(each))}


def address_values(bootstrap: str, registry: str) -> dict[str, str]:
    """Return the values of the placeholders for a cluster's addresses."""
    host, port = bootstrap.split(",")[0].split(":")
    return dict(zip(ADDRESS_PARTS, (bootstrap, host, port, registry), strict=True))
