"""Generates the API reference from docstrings.

In a page, a block that starts with ```{api} MODULE lists the names to describe. An empty block
describes all public names of the module. After MODULE, `no-constructor` marks classes that users
never create, and `no-members` those that only mirror another class. `example-first` moves the start
of the docstring, through its first example, above the signature, which for a client fills a screen.
The build fails if no page describes a public name.

The tables below each block are for readers of the repository, and the site leaves them out.
tests/harness/api_tables.py writes them.
"""

import inspect
import re
import sys
import textwrap
from enum import Enum
from importlib import import_module
from typing import Any, TypeAliasType

from api_blocks import BLOCK, TABLES, is_fixture, public_names
from docutils import nodes
from sphinx.addnodes import pending_xref
from sphinx.application import Sphinx
from sphinx.environment import BuildEnvironment
from sphinx.pycode import ModuleAnalyzer
from sphinx.util import logging
from sphinx.util.typing import stringify_annotation

MEMBERS = [":members:", ":inherited-members: object, tuple, dict, int, BaseException, OSError"]
EXAMPLE = re.compile(r"(?m)^(\S.*\n\n)(?=    )")
INTRODUCTION = re.compile(r"(?s)\A.*?\n\n    .*?(?:\n\n(?=\S)|\Z)")
CODE = re.compile(r"`([^`]+)`")
PAGE = re.compile(r"(?<!`)\bdocs/[\w/-]+\.md(#[\w-]+)?")
INTERNAL = re.compile(r"internal\s+use")
CALLABLE_REPR = re.compile(r"<(?:function |class ')(?:[\w.]+\.)?(\w+)'?>")
TYPE_VARIABLE = re.compile(r"^minikafka[\w.]+\.([A-Z])$")
CLIENTS = ("Producer", "Consumer", "ShareConsumer")
ARGUMENTS = re.compile(r"(?ms)^Args:\n.*?(?=^\S|\Z)")


def directive(module: str, name: str, flags: list[str]) -> str:
    """Return the reStructuredText that describes one name."""
    member = getattr(import_module(module), name)
    if is_fixture(member):
        # A fixture's parameters are other fixtures, which a test does not pass.
        result = inspect.unwrap(member).__annotations__["return"]
        provided = re.sub(r"^Iterator\[(.*)\]$", r"\1", result)
        return block(f"py:data:: {name}", [f":type: {provided}"], inspect.getdoc(member) or "")
    if inspect.isfunction(member):
        return block(f"autofunction:: {name}", [])
    if not inspect.isclass(member):
        value = member.__value__ if isinstance(member, TypeAliasType) else member
        value = value if isinstance(value, int) else stringify_annotation(value, "smart")
        value = re.sub(r"~[\w.]+\.", "", str(value))
        return block(f"py:data:: {name}", [f":value: {value}"], variable_docstring(name, member))
    member.__name__ = name  # Otherwise autodoc omits the members of a class with an alias.
    options = [] if "no-members" in flags else MEMBERS
    if issubclass(member, BaseException):
        return block(f"autoexception:: {name}()", [*options, ":show-inheritance:"])
    if issubclass(member, Enum):
        return block(f"autoclass:: {name}()", [*options, ":undoc-members:"])
    return block(f"autoclass:: {name}{'()' if 'no-constructor' in flags else ''}", options)


def introduction(module: str, name: str) -> str:
    """Return the start of a name's docstring, through its first example, as reStructuredText."""
    found = INTRODUCTION.match(inspect.getdoc(getattr(import_module(module), name)) or "")
    assert found, f"the docstring of {module}.{name} has no example"
    return to_rst(found[0]) + "\n"


def block(head: str, options: list[str], docstring: str = "") -> str:
    return f".. {head}\n" + textwrap.indent("\n".join([*options, "", to_rst(docstring), ""]), "   ")


def variable_docstring(name: str, value: object) -> str:
    """Return the docstring of a constant or a type alias from the module that defines it."""
    for module_name, module in list(sys.modules.items()):
        if module_name.startswith("minikafka") and vars(module).get(name) is value:
            docstrings = ModuleAnalyzer.for_module(module_name).find_attr_docs()
            if ("", name) in docstrings:
                return "\n".join(docstrings["", name])
    return ""


def expand_blocks(app: Sphinx, page: str, source: list[str]) -> None:
    def expand(match: re.Match[str]) -> str:
        module, flags = match[1], match[2].split()
        names = match[3].split() or public_names(module)
        notes = app.env.metadata[page]
        notes.setdefault("modules", []).append(module)
        notes.update({f"{module}.{name}": flags for name in names})
        described = [directive(module, name, flags) for name in names]
        if "example-first" in flags:
            (name,) = names
            described.insert(0, introduction(module, name))
        return "\n".join(["```{eval-rst}", f".. currentmodule:: {module}\n", *described, "```"])

    source[0] = BLOCK.sub(expand, TABLES.sub("", source[0]))


def to_rst(docstring: str) -> str:
    """Translate a docstring's indented examples, `code` and paths of pages."""

    def role(code: re.Match[str]) -> str:
        is_name = re.fullmatch(r"([A-Z]\w+|minikafka\w*)(\.\w+)*", code[1])
        end = "\\ " if code.string[code.end() : code.end() + 1].isalnum() else ""
        return (f":py:obj:`{code[1]}`" if is_name else f"``{code[1]}``") + end

    text = PAGE.sub(r"`\g<0> </\g<0>>`__", CODE.sub(role, docstring))
    return EXAMPLE.sub(r"\1.. code-block:: python\n\n", text)


def translate_docstring(app: Sphinx, kind: str, name: str, *details: Any) -> None:
    lines = details[-1]
    text = "\n".join(lines)
    flags = app.env.metadata[app.env.docname].get(name, ())
    if "example-first" in flags:
        text = INTRODUCTION.sub("", text)
    if "no-constructor" in flags:
        text = ARGUMENTS.sub("", text)
    lines[:] = [*to_rst(text).splitlines(), ""]


def name_defaults(app: Sphinx, *details: Any) -> tuple[str, str] | None:
    """Show a default that is a function or a class by its name. Sphinx cannot parse its repr."""
    *_, parameters, result = details
    return (CALLABLE_REPR.sub(r"\1", parameters), result) if parameters else None


def skip_member(app: Sphinx, kind: str, name: str, member: object, *details: Any) -> bool | None:
    """Skip internal methods, and the fields of a named tuple, which their class describes."""
    is_internal = inspect.isfunction(member) and INTERNAL.search(member.__doc__ or "")
    return True if is_internal or type(member).__name__ == "_tuplegetter" else None


def tidy_fields(app: Sphinx, tree: nodes.document) -> None:
    """Shorten the names of type variables, and use a real dash before a parameter's description."""
    for text in list(tree.findall(nodes.Text)):
        tidied = " – " if text == " -- " else TYPE_VARIABLE.sub(r"\1", text)
        if tidied != text:
            text.parent.replace(text, nodes.Text(tidied))


def qualify_clients(app: Sphinx, tree: nodes.document) -> None:
    """Link a bare `Producer` in the test kit to the asyncio client, which the kit means by it.

    Sphinx leaves the names in a generic overload unresolved, and would find two such classes.
    """
    for link in tree.findall(pending_xref):
        if link.get("py:module") == "minikafka.testing" and link["reftarget"] in CLIENTS:
            link["reftarget"] = f"minikafka_client.{link['reftarget']}"


def find_elsewhere(
    app: Sphinx, env: BuildEnvironment, link: pending_xref, text: nodes.Element
) -> nodes.reference | None:
    """Resolve a name from another module, such as `Timeout`, to the shortest name that matches."""
    python, target = env.domains.python_domain, link["reftarget"]
    matches = [name for name in python.objects if name.endswith(f".{target}")]
    if not (matches and target[0].isupper()):
        return None
    name = min(matches, key=len)
    return python.resolve_xref(env, link["refdoc"], app.builder, "obj", name, link, text)


def check_completeness(app: Sphinx, env: BuildEnvironment) -> None:
    modules = {module for page in env.metadata.values() for module in page.get("modules", ())}
    for module in sorted(modules):
        for name in public_names(module):
            if f"{module}.{name}" not in env.domains.python_domain.objects:
                message = "add %s.%s to a page in docs/reference/api"
                logging.getLogger(__name__).warning(message, module, name)


def setup(app: Sphinx) -> None:
    app.connect("source-read", expand_blocks)
    # Napoleon translates sections such as `Args:` at priority 500.
    app.connect("autodoc-process-docstring", translate_docstring, priority=400)
    app.connect("autodoc-process-signature", name_defaults)
    app.connect("autodoc-skip-member", skip_member)
    app.connect("doctree-read", tidy_fields)
    app.connect("doctree-read", qualify_clients)
    app.connect("missing-reference", find_elsewhere)
    app.connect("env-check-consistency", check_completeness)
