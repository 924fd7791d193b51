"""Ties the statements of `guarantees.md` and `SECURITY.md` to the tests that run them.

A *statement* is a row of a table, or the prose of a section. A test names it by its first words,
and quotes what the test shows::

    @shows("With `acks=0` or `acks=1`, a failover", "Use `acks=all`")
    def test_...

The quotes of a row must together cover its last cell, so that no part of a remedy can change or
appear unnoticed. A section needs one quote. Links count as their text, and bold type is ignored.
`tests/test_promises.py` checks this from the source, so the tests may belong to any suite.
"""

import ast
import re
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import TypeVar

Test = TypeVar("Test")


def shows(statement: str, *quotes: str) -> Callable[[Test], Test]:
    """Declare that a test causes a documented loss or exposure, and runs the quoted remedy.

    `statement` is the start of a row's first cell or of a section's heading. All arguments must be
    string literals.
    """
    return lambda test: test


@dataclass(frozen=True)
class Statement:
    name: str
    """A row's first cell, or a section's heading."""
    text: str
    """A row's last cell, or a section's prose."""
    is_row: bool


@dataclass(frozen=True)
class Evidence:
    place: str
    statement: str
    quotes: Sequence[str]


def plain(markdown: str) -> str:
    """Return the words that a reader sees, on one line."""
    text = re.sub(r"\[([^]]*)\]\([^)]*\)", r"\1", markdown)
    return " ".join(text.replace("**", "").replace("\\|", "|").split())


def statements(page: str, heading: str) -> Iterator[Statement]:
    """Yield the statements under a second-level heading, including those of its subsections."""
    chapter = heading + page.split(f"\n## {heading}", 1)[1].split("\n## ")[0]
    for section in chapter.split("\n### "):
        title, *lines = section.splitlines()
        if prose := plain(" ".join(line for line in lines if not line.startswith("|"))):
            yield Statement(plain(title), prose, is_row=False)
        without_headers = re.sub(r"(?m)^\|.*\n\|[-:| ]+$", "", section)
        for row in re.findall(r"(?m)^\|.*", without_headers):
            first, *_, last = re.split(r"(?<!\\)\|", row)[1:-1]
            yield Statement(plain(first), plain(last), is_row=True)


def evidence_in(path: str, source: str) -> Iterator[Evidence]:
    """Yield what the tests of a file declare with `shows`."""
    for node in ast.walk(ast.parse(source)):
        if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef) and node.name[:5] == "test_":
            for call in node.decorator_list:
                if isinstance(call, ast.Call) and ast.unparse(call.func) == "shows":
                    statement, *quotes = (plain(ast.literal_eval(each)) for each in call.args)
                    yield Evidence(f"{path}:{call.lineno}", statement, quotes)


def faults(
    stated: Sequence[Statement], evidence: Iterable[Evidence], untestable: Mapping[str, str]
) -> Iterator[str]:
    """Yield a message for each statement without evidence, and for each outdated quote.

    `untestable` maps the first words of a statement to the words of it that no test can show.
    """
    excuses = [Evidence("UNTESTABLE", name, [plain(text)]) for name, text in untestable.items()]
    quoted: dict[Statement, list[str]] = {each: [] for each in stated}
    for each in (*evidence, *excuses):
        named = [statement for statement in stated if statement.name.startswith(each.statement)]
        if len(named) != 1:
            yield f"{each.place}: {len(named)} rows or sections start with {each.statement!r}"
            continue
        for quote in each.quotes:
            if quote and quote in named[0].text:
                quoted[named[0]].append(quote)
            else:
                yield f"{each.place}: {each.statement!r} does not say {quote!r}"
    for statement, quotes in quoted.items():
        if not quotes:
            yield f"No test shows {statement.name!r}"
        elif statement.is_row and (rest := _unquoted(statement.text, quotes)):
            yield f"No test of {statement.name!r} quotes {rest!r}"


def _unquoted(text: str, quotes: Iterable[str]) -> str:
    """Return the words of `text` that lie outside all quotes."""
    rest = list(text)
    for quote in quotes:
        start = text.index(quote)
        rest[start : start + len(quote)] = " " * len(quote)
    return " ".join(word for word in "".join(rest).split() if word.strip(".,;:"))
