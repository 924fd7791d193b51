"""Replaces placeholders such as `{bootstrap}` with the addresses of a test cluster."""

import re
from typing import Final

ADDRESS_PARTS: Final = ("bootstrap", "host", "port", "registry")
PLACEHOLDER: Final = re.compile(r"\{(\w+)\}")
OPENING: Final = r"(?<!\$)\{"
"""In a command, a name in braces after `$` is a variable of a shell, of Maven or of JavaScript."""


def with_addresses(template: str, bootstrap: str, registry: str) -> str:
    """Replace the placeholders that `ADDRESS_PARTS` names, and leave all other braces alone."""
    host, port = bootstrap.split(",")[0].split(":")
    parts = dict(zip(ADDRESS_PARTS, (bootstrap, host, port, registry), strict=True))
    return PLACEHOLDER.sub(lambda found: parts.get(found[1], found[0]), template)
