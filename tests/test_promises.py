"""Checks that a test quotes each documented loss and exposure, as `harness/promises.py` says."""

import os
import subprocess
import sys

import pytest
from harness.project_files import ROOT, text_files
from harness.promises import evidence_in, faults, statements, unquoted

GUARANTEES = "docs/reference/guarantees.md"
OPENING = "What holds by default"
TESTS_OF_OPENING = "tests/operating/test_default_promises.py"
SECTIONS = [
    (GUARANTEES, OPENING),
    (GUARANTEES, "When records can be lost or skipped"),
    ("SECURITY.md", "Known exposures"),
]

# (the first words of a statement, the words of it that no test shows, why none can)
UNTESTABLE_LOSSES: list[tuple[str, str, str]] = [
    (
        "A cluster that comes from Kafka",
        "Copy those topics first",
        "Only the old formats are shown. Tiered storage could be, with `LocalTieredStorage` from "
        "the test fixtures of `kafka-storage`, but only `make upstream` installs that jar.",
    ),
]

# The same for SECURITY.md.
UNTESTABLE_EXPOSURES: list[tuple[str, str, str]] = []


def test_every_loss_and_exposure_is_quoted_by_a_test() -> None:
    stated = [
        each
        for page, heading in SECTIONS
        for each in statements((ROOT / page).read_text(encoding="utf-8"), heading)
    ]
    evidence = [
        each
        for path, source in text_files()
        if path.startswith("tests/") and path.endswith(".py") and "@shows(" in source
        for each in evidence_in(path, source)
    ]
    untestable = {name: text for name, text, why in UNTESTABLE_LOSSES + UNTESTABLE_EXPOSURES if why}
    found = list(faults(stated, evidence, untestable))
    assert not found, "\n".join(found)


def untested_words(page: str) -> str:
    """Return the words of the opening promise that no test from a plain installation quotes."""
    assert page.split("\n\n")[1] == f"## {OPENING}", "the page must begin with the promise"
    (promise,) = statements(page, OPENING)
    source = (ROOT / TESTS_OF_OPENING).read_text(encoding="utf-8")
    quotes = [quote for each in evidence_in(TESTS_OF_OPENING, source) for quote in each.quotes]
    return unquoted(promise.text, quotes)


def test_every_word_of_the_opening_promise_is_run() -> None:
    assert untested_words((ROOT / GUARANTEES).read_text(encoding="utf-8")) == ""


def test_a_new_sentence_of_the_opening_promise_is_noticed() -> None:
    page = (ROOT / GUARANTEES).read_text(encoding="utf-8")
    assert untested_words(page.replace("\n- ", "\n- **Nodes float.**\n- ", 1)) == "Nodes float."


PAGE = """
## Losses

**A record
survives.**

### Producing

| What happens | What prevents it |
|---|---|
| [Closing](producer.md) drops the queue. | [Flush](producer.md#flush) first, or use `a \\| b`. |
"""
TESTS = """
@shows("Losses", "A record survives.")
@shows("Closing drops", "Flush first")
def test_flush(): ...

@shows("Closing", "or use `a | b`")
async def test_pipe(): ...
"""


def faults_of(page: str, tests: str, untestable: dict[str, str] | None = None) -> list[str]:
    return list(faults(list(statements(page, "Losses")), evidence_in("t", tests), untestable or {}))


def test_quotes_ignore_links_and_line_breaks() -> None:
    assert faults_of(PAGE, TESTS) == []


@pytest.mark.parametrize(
    ("old", "new", "fault"),
    [
        ("b`. |\n", "b`. |\n| A kill drops it. | Flush first. |\n", "No test shows 'A kill"),
        ("b`. |\n", "b`. |\n\n| A kill drops it. | Flush first. |\n", "No test shows 'A kill"),
        ("b`. |\n", "b`. |\n| Closing hangs. | Flush first. |\n", "2 rows or sections start"),
        ("b`. |\n", "b`. |\n\n### Clocks\n\nSet them.\n", "No test shows 'Clocks'"),
        (" first,", " last,", "does not say 'Flush first'"),
        (" first,", " first and wait,", "quotes 'and wait,'"),
        ("survives", "may survive", "does not say 'A record survives.'"),
        ("[Closing]", "[Exiting]", "0 rows or sections start"),
    ],
)
def test_a_new_or_changed_statement_is_noticed(old: str, new: str, fault: str) -> None:
    assert fault in "\n".join(faults_of(PAGE.replace(old, new), TESTS))


def test_only_a_test_is_evidence() -> None:
    assert "quotes 'Flush first,'" in faults_of(PAGE, TESTS.replace("test_flush", "flush"))[-1]


@pytest.mark.parametrize(
    ("old", "new"),
    [
        ("def test_flush", "@pytest.mark.skip\ndef test_flush"),
        ("def test_flush", "@pytest.mark.skipif(IS_CI, reason='slow')\ndef test_flush"),
        ("def test_flush", "@each('n', [param(1, marks=pytest.mark.xfail)])\ndef test_flush"),
        ("flush(): ...", "flush(): pytest.skip()"),
        ("pipe(): ...", "pipe(): ...\npytestmark = [pytest.mark.xfail]"),
        ("pipe(): ...", "pipe(): ...\nzstd = pytest.importorskip('zstd')"),
    ],
)
def test_a_test_that_can_be_skipped_is_no_evidence(old: str, new: str) -> None:
    found = "\n".join(faults_of(PAGE, TESTS.replace(old, new)))
    assert "must not be skipped" in found
    assert "No test shows 'Losses'" in found


def test_other_tests_of_the_file_may_be_skipped() -> None:
    other = "never = pytest.mark.skip\n@pytest.mark.xfail\ndef test_other(): pytest.skip()"
    assert faults_of(PAGE, TESTS + other) == []


SKIPPED_WHILE_RUNNING = """
import os, sys, pytest
from harness.promises import needs, shows

@pytest.fixture
def tool(): pytest.skip("no tool")
def give_up(): pytest.xfail("known")
with pytest.MonkeyPatch.context() as patch:
    patch.setattr(sys, "platform", "linux")
    patch.setattr(os, "geteuid", lambda: 1000, raising=False)
    lacking, present = needs("root"), needs("Linux")

@shows("Losses")
@present
def test_fixture(tool): ...
@shows("Losses")
def test_xfail(): give_up()
@shows("Losses")
@pytest.mark.parametrize("case", [])
def test_no_cases(case): ...
@shows("Losses")
@lacking
def test_declared(): ...
def test_other(tool): ...
"""


def test_only_a_declared_need_lets_a_run_skip_evidence(tmp_path) -> None:
    (tmp_path / "test_some.py").write_text(SKIPPED_WHILE_RUNNING)
    (tmp_path / "test_all.py").write_text(SKIPPED_WHILE_RUNNING + "pytest.importorskip('absent')")
    options = "-pharness.promises", "-v", "-rs", "--continue-on-collection-errors"
    done = subprocess.run(
        [sys.executable, "-m", "pytest", *options],
        cwd=tmp_path,
        env=os.environ | {"PYTHONPATH": str(ROOT / "tests"), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"},
        capture_output=True,
        text=True,
    )
    for result in "fixture ERROR", "xfail FAILED", "declared SKIPPED", "other SKIPPED":
        assert f"::test_{result}" in done.stdout
    assert "ERROR collecting test_all.py" in done.stdout
    assert "does not show a documented remedy, because its test needs root" in done.stdout
    assert "1 failed, 2 skipped, 3 errors" in done.stdout


def test_an_excuse_covers_only_the_words_that_it_quotes() -> None:
    page = PAGE + "| A meteor hits the disk. | Move away. |\n"
    assert faults_of(page, TESTS, {"A meteor": "Move away."}) == []
    assert faults_of(page.replace("away", "abroad"), TESTS, {"A meteor": "Move away."})
