"""Replaces placeholders such as `{bootstrap}` with the addresses of a test cluster."""

import re
from typing import Final

ADDRESS_PARTS: Final = ("bootstrap", "host", "port", "registry")
OPENING: Final = r"(?<!\$)\{"
"""After a dollar sign, a name in braces is a variable of a shell, of Maven or of JavaScript."""
PLACEHOLDER: Final = re.compile(rf"{OPENING}(\w+)\}}")


def with_addresses(template: str, bootstrap: str, registry: str) -> str:
    """Replace the placeholders that `ADDRESS_PARTS` names, and leave all other braces alone."""
    host, port = bootstrap.split(",")[0].split(":")
    parts = dict(zip(ADDRESS_PARTS, (bootstrap, host, port, registry), strict=True))
    return PLACEHOLDER.sub(lambda found: parts.get(found[1], found[0]), template)
