"""Checks that a test quotes each documented loss and exposure, as `harness/promises.py` says."""

import pytest
from harness.project_files import ROOT, text_files
from harness.promises import evidence_in, faults, statements

PAGES = {
    "docs/reference/guarantees.md": "When records can be lost or skipped",
    "SECURITY.md": "Known exposures",
}

# (the first words of a statement, the words of it that no test shows, why none can)
UNTESTABLE_LOSSES: list[tuple[str, str, str]] = [
    (
        "A cluster that comes from Kafka",
        "Copy those topics first",
        "Only the old formats are shown, because Kafka's release has no plugin for tiered storage.",
    ),
]

# The same for SECURITY.md.
UNTESTABLE_EXPOSURES: list[tuple[str, str, str]] = [
    (
        "Unlike Kafka's, a config provider",
        "Let only trusted users write to those directories.",
        "The operating system enforces this. A test shows the exposure.",
    ),
    (
        "On Windows, a private key",
        "Keep the user's temporary directory private.",
        "Linux has no such file, and the operating system enforces the remedy.",
    ),
]


def test_every_loss_and_exposure_is_quoted_by_a_test() -> None:
    stated = [
        each
        for page, heading in PAGES.items()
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


def test_an_excuse_covers_only_the_words_that_it_quotes() -> None:
    page = PAGE + "| A meteor hits the disk. | Move away. |\n"
    assert faults_of(page, TESTS, {"A meteor": "Move away."}) == []
    assert faults_of(page.replace("away", "abroad"), TESTS, {"A meteor": "Move away."})
