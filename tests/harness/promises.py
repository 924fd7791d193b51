"""Ties the statements of `guarantees.md` and `SECURITY.md` to the tests that run them.

A *statement* is a row of a table, or the prose of a section. A test names it by its first words,
and quotes what the test shows::

    @shows("With `acks=0`, a failover", "Use `acks=all`")
    def test_...

The quotes of a row must together cover its last cell, so that no part of a remedy can change or
appear unnoticed. A section needs one quote, but the opening promise of `guarantees.md` must be
covered like a remedy. Links count as their text, and bold type and bullets are ignored.
`tests/test_promises.py` checks this from the source, so the tests may belong to any suite.

A test that is skipped or expected to fail shows nothing. That check refuses one if its source says
so. This module is also a pytest plugin, which fails such a test whatever has skipped it, such as a
fixture. The only exception is a machine that lacks what the test declares with `needs`.
"""

import ast
import os
import re
import sys
from collections.abc import Callable, Generator, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Literal

import pytest

_SKIPPING_MARK = re.compile(r"\bmark\.(skip|skipif|xfail)\b")
_SKIPPING_CALL = re.compile(r"\bpytest\.(skip|importorskip|xfail)\(")
_NO_EVIDENCE = (
    "a test with `shows` must not be skipped or expected to fail. If some machines cannot run it, "
    "declare that with `harness.promises.needs`."
)
_NOT_SHOWN = "this run does not show a documented remedy, because its test needs "


def shows[Test](statement: str, *quotes: str) -> Callable[[Test], Test]:
    """Declare that a test causes a documented loss or exposure, and runs the quoted remedy.

    `statement` is the start of a row's first cell or of a section's heading. All arguments must be
    string literals.
    """
    return lambda test: test


def needs(what: Literal["POSIX", "Linux", "root"]) -> pytest.MarkDecorator:
    """Skip a test with `shows` on a machine that cannot run it, and say so in the summary.

    A release is tested as root on Linux, so no test is skipped there.
    """
    is_posix = sys.platform != "win32"
    has = {
        "POSIX": is_posix,
        "Linux": sys.platform == "linux",
        "root": is_posix and os.geteuid() == 0,
    }
    return pytest.mark.skipif(not has[what], reason=_NOT_SHOWN + what)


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
    test: str = ""
    may_be_skipped: bool = False


def plain(markdown: str) -> str:
    """Return the words that a reader sees, on one line."""
    text = re.sub(r"\[([^]]*)\]\([^)]*\)", r"\1", markdown)
    return " ".join(text.replace("**", "").replace("\\|", "|").split())


def statements(page: str, heading: str) -> Iterator[Statement]:
    """Yield the statements under a second-level heading, including those of its subsections."""
    chapter = heading + page.split(f"\n## {heading}", 1)[1].split("\n## ")[0]
    for section in chapter.split("\n### "):
        title, *lines = section.splitlines()
        text = " ".join(line.removeprefix("- ") for line in lines if not line.startswith("|"))
        if prose := plain(text):
            yield Statement(plain(title), prose, is_row=False)
        without_headers = re.sub(r"(?m)^\|.*\n\|[-:| ]+$", "", section)
        for row in re.findall(r"(?m)^\|.*", without_headers):
            first, *_, last = re.split(r"(?<!\\)\|", row)[1:-1]
            yield Statement(plain(first), plain(last), is_row=True)


def evidence_in(path: str, source: str) -> Iterator[Evidence]:
    """Yield what the tests of a file declare with `shows`."""
    module = ast.parse(source)
    is_module_skipped = any(map(_skips_module, module.body))
    for node in ast.walk(module):
        if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef) and node.name[:5] == "test_":
            for call in node.decorator_list:
                if isinstance(call, ast.Call) and ast.unparse(call.func) == "shows":
                    statement, *quotes = (plain(ast.literal_eval(each)) for each in call.args)
                    skips = is_module_skipped or _skips(ast.unparse(node))
                    yield Evidence(f"{path}:{call.lineno}", statement, quotes, node.name, skips)


def _skips(code: str) -> bool:
    return bool(_SKIPPING_MARK.search(code) or _SKIPPING_CALL.search(code))


def _skips_module(node: ast.stmt) -> bool:
    if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef | ast.ClassDef):
        return False
    code = ast.unparse(node)
    return _skips(code) if code.startswith("pytestmark") else bool(_SKIPPING_CALL.search(code))


def faults(
    stated: Sequence[Statement], evidence: Iterable[Evidence], untestable: Mapping[str, str]
) -> Iterator[str]:
    """Yield a message for each statement without evidence, and for each outdated quote.

    `untestable` maps the first words of a statement to the words of it that no test can show.
    """
    excuses = [Evidence("UNTESTABLE", name, [plain(text)]) for name, text in untestable.items()]
    quoted: dict[Statement, list[str]] = {each: [] for each in stated}
    for each in (*evidence, *excuses):
        if each.may_be_skipped:
            yield f"{each.place}: {_NO_EVIDENCE}"
            continue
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
        elif statement.is_row and (rest := unquoted(statement.text, quotes)):
            yield f"No test of {statement.name!r} quotes {rest!r}"


def unquoted(text: str, quotes: Iterable[str]) -> str:
    """Return the words of `text` that lie outside all quotes."""
    rest = list(text)
    for quote in quotes:
        start = text.index(quote)
        rest[start : start + len(quote)] = " " * len(quote)
    return " ".join(word for word in "".join(rest).split() if word.strip(".,;:"))


def _tests_with_shows(path: Path) -> set[str]:
    return {each.test for each in evidence_in(path.name, path.read_text(encoding="utf-8"))}


def _fail(report: pytest.TestReport | pytest.CollectReport) -> None:
    vars(report).pop("wasxfail", None)  # pytest would not count the failure.
    report.outcome, report.longrepr = "failed", f"{report.longreprtext}\nError: {_NO_EVIDENCE}"


@pytest.hookimpl(wrapper=True, tryfirst=True)
def pytest_runtest_makereport(
    item: pytest.Item,
) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    report = yield
    if (
        report.skipped
        and isinstance(item, pytest.Function)
        and item.originalname in _tests_with_shows(item.path)
        and _NOT_SHOWN not in report.longreprtext
    ):
        _fail(report)
    return report


@pytest.hookimpl(wrapper=True, tryfirst=True)
def pytest_make_collect_report(
    collector: pytest.Collector,
) -> Generator[None, pytest.CollectReport, pytest.CollectReport]:
    report = yield
    if report.skipped and collector.path.is_file() and _tests_with_shows(collector.path):
        _fail(report)
    return report
