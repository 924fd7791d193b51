"""Writes the tables that make docs/reference/api readable without the site.

Below each `{api}` block, one table links its names to the files with their docstrings. The clients
and their shared options also get a table of options. `make format` runs this module, and
`test_docs.py` fails if that would change a page. The site shows whole docstrings, so
docs/site/api_reference.py removes the tables.
"""

import ast
import inspect
import json
import os
import re
from collections.abc import Iterable, Iterator, Sequence
from enum import Enum
from functools import cache
from importlib import import_module
from itertools import pairwise
from pathlib import Path

from docs.site.api_blocks import BEGIN, BLOCK, END, TABLES, public_names
from harness.project_files import ROOT

PAGES = ROOT / "docs/reference/api"
CLIENTS = {"Producer", "Consumer", "ShareConsumer", "Service", "ShareService"}
SHARED_OPTIONS = {"ConnectionOptions", "CallOptions", "SecurityOptions", "TlsOptions"}

_OPTIONS = re.compile(r"(?ms)^(?:Args|Attributes):\n(.*?)(?=^\S|\Z)")
_OPTION = re.compile(r"(?m)^    ([*\w]+): (.*(?:\n     .*)*)")
_PAGE = re.compile(r"\bdocs/[\w/-]+\.md(?:#[\w-]+)?")


def refreshed(text: str) -> str:
    """Return the text of a page of the API reference with current tables."""

    def with_tables(block: re.Match[str]) -> str:
        module, names = block[1], block[3].split()
        tables = _tables(module, names or public_names(module))
        return "\n\n".join([block[0], BEGIN, *tables, END])

    return BLOCK.sub(with_tables, TABLES.sub("", text))


def _tables(module: str, names: Sequence[str]) -> Iterator[str]:
    found = {name: _definition(module, name) for name in names}
    rows = [
        (f"[`{name}`]({_relative(path)})", docstring.partition("\n\n")[0])
        for name, (path, docstring) in found.items()
    ]
    yield _table(("Source and docstring", "Summary"), rows)
    for name, (_, docstring) in found.items():
        if name in SHARED_OPTIONS:
            rows = [(f"`{option}`", text) for option, text in _options(docstring).items()]
            yield _table((f"Option in `{name}`", "Description"), rows)
        elif name in CLIENTS and module == "minikafka_client":
            client = getattr(import_module(module), name)
            columns = (f"Option of `{name}`", "Default", "Description")
            yield _table(columns, _arguments(client, _options(docstring)))


@cache
def _parse(module: str) -> tuple[Path, ast.Module]:
    path = Path(inspect.getfile(import_module(module)))
    return path, ast.parse(path.read_bytes())


def _definition(module: str, name: str) -> tuple[Path, str]:
    """Return the file that defines a name, and its docstring. Raises `LookupError`.

    This follows the imports in the source, because a constant or a type alias does not know its
    file or its docstring.
    """
    path, tree = _parse(module)
    for node, following in pairwise([*tree.body, None]):
        match node:
            case ast.ClassDef() | ast.FunctionDef() | ast.AsyncFunctionDef() if node.name == name:
                if docstring := ast.get_docstring(node):  # An overload has none.
                    return path, docstring
            case (
                ast.Assign([ast.Name(assigned)])
                | ast.AnnAssign(ast.Name(assigned))
                | ast.TypeAlias(ast.Name(assigned))
            ):
                if assigned == name and isinstance(following, ast.Expr):
                    return path, inspect.cleandoc(ast.literal_eval(following.value))
            case _:
                pass
    for each in ast.walk(tree):
        if isinstance(each, ast.ImportFrom) and each.module:
            for alias in each.names:
                if (alias.asname or alias.name) == name:
                    return _definition(each.module, alias.name)
    raise LookupError(f"{path} has no docstring for {name}, which a page in {PAGES} lists")


def _options(docstring: str) -> dict[str, str]:
    return dict(_OPTION.findall(_OPTIONS.findall(docstring)[0]))


def _arguments(client: type, descriptions: dict[str, str]) -> Iterator[tuple[str, str, str]]:
    for each in inspect.signature(client).parameters.values():
        name = str(each.replace(annotation=each.empty, default=each.empty))  # It has its stars.
        if name not in descriptions:
            raise LookupError(f"the docstring of {client.__name__} does not describe {name}")
        default = "" if each.default is each.empty else f"`{_literal(each.default)}`"
        yield f"`{name}`", default, descriptions[name]


def _literal(value: object) -> str:
    if isinstance(value, Enum):
        return value.name
    if type(value) is tuple:
        return f"({', '.join(map(_literal, value))})"
    return json.dumps(value) if isinstance(value, str) else repr(value)


def _table(columns: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    header, *body = (f"| {' | '.join(map(_cell, row))} |" for row in (columns, *rows))
    return "\n".join([header, "|---" * len(columns) + "|", *body])


def _cell(text: str) -> str:
    linked = _PAGE.sub(lambda page: f"[{page[0]}]({_relative(ROOT / page[0])})", text)
    return " ".join(linked.split()).replace("|", r"\|")


def _relative(path: Path) -> str:
    return Path(os.path.relpath(path, PAGES)).as_posix()


if __name__ == "__main__":
    for page in PAGES.glob("*.md"):
        page.write_text(refreshed(page.read_text(encoding="utf-8")), encoding="utf-8", newline="\n")
