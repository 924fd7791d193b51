"""Defines the `{api}` blocks and the tables below them, for the site and for the tests.

The tests run without Sphinx, so this module must not import it.
"""

import re
from importlib import import_module

BLOCK = re.compile(r"(?ms)^```\{api\} (\S+)([^\n]*)\n(.*?)^```$")
"""The groups are the module, the flags and the names."""
BEGIN, END = "<!-- make format generates these tables -->", "<!-- end of generated tables -->"
TABLES = re.compile(rf"(?s)\n\n{BEGIN}\n.*?{END}")


def public_names(module: str) -> list[str]:
    """Return the module's `__all__`, or else its pytest fixtures."""
    members = vars(import_module(module))
    fixtures = (name for name, member in members.items() if is_fixture(member))
    return members.get("__all__") or [name for name in fixtures if not name.startswith("_")]


def is_fixture(member: object) -> bool:
    return type(member).__name__ == "FixtureFunctionDefinition"
