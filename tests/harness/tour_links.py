"""Points the links of docs/learning/tour.md at the current lines of their functions.

Each link is a Markdown reference whose label names a function or a `Class.method`. `make format`
runs this module, and `test_docs.py` fails if that would change the page.
"""

import ast
import re
from pathlib import Path

TOUR = Path(__file__).parents[2] / "docs" / "learning" / "tour.md"
DEFINITION = re.compile(r"(?m)^\[`([\w.]+)`\]: ([^#\s]+).*$")


def line_anchor(source: Path, name: str) -> str:
    """Return GitHub's anchor for a function's lines. Raises `LookupError` if it is missing."""
    body = ast.parse(source.read_bytes()).body
    for part in name.split("."):
        for node in body:
            if (
                isinstance(node, ast.ClassDef | ast.FunctionDef | ast.AsyncFunctionDef)
                and node.name == part
            ):
                body = node.body
                break
        else:
            raise LookupError(f"{source.resolve()} does not define {name}; correct {TOUR}")
    return f"L{node.lineno}-L{node.end_lineno}"


def refreshed(page: Path) -> str:
    """Return the text of a page with current line numbers in its links to functions."""

    def refresh(link: re.Match[str]) -> str:
        name, path = link.groups()
        return f"[`{name}`]: {path}#{line_anchor(page.parent / path, name)}"

    return DEFINITION.sub(refresh, page.read_text(encoding="utf-8"))


if __name__ == "__main__":
    TOUR.write_text(refreshed(TOUR), encoding="utf-8", newline="\n")
