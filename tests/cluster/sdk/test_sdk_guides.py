"""Checks the form of the client's guide and its reader, and runs the examples of the API reference.

`operating/test_client_guide.py` follows the guide's pages.
"""

import sys

import pytest
from harness.brokers.broker import PROJECT
from harness.documents import client_examples, load_examples
from harness.guides import Reader, blocks, matches

from minikafka.testing import Cluster
from minikafka_client import Producer

pytestmark = pytest.mark.skipif(sys.platform == "win32", reason="needs bash and signals")
GUIDE = PROJECT / "docs/client"


def test_every_example_is_a_program_with_its_own_name_that_fits_the_page():
    programs = [
        block
        for page in GUIDE.glob("*.md")
        for block in blocks(page)
        if block.language in ("python", "py")
    ]
    assert len({block.file_name for block in programs} - {None}) == len(programs)
    assert [line for block in programs for line in block.text.splitlines() if len(line) > 88] == []


@pytest.mark.parametrize(
    ("printed", "in_order", "in_any_order"),
    [
        (["a  1", "b", "x", "y", "c"], True, True),
        (["a 1", "", "b", "c"], True, True),
        (["b", "a 1", "c"], False, True),
        (["a 1", "c"], False, False),
        (["a 1", "bb", "c"], False, False),
    ],
)
def test_output_is_compared_with_wildcards(printed, in_order, in_any_order):
    shown = ["a ...", "b", "...", "c"]
    assert matches(shown, printed) == in_order
    assert matches(shown, printed, any_order=True) == in_any_order


@pytest.mark.parametrize(
    "block", ["$ echo a\nb\n", "$ echo a; echo b\na\n", "$ echo a\n", "$ false | cat\n"]
)
def test_a_page_that_shows_something_else_fails(shared_broker, tmp_path, block):
    (page := tmp_path / "page.md").write_text(f"# Title\n\n```console\n{block}```\n")
    reader = Reader(tmp_path, shared_broker.bootstrap)
    with reader, pytest.raises(AssertionError, match="exit status"):
        reader.follow(page)


@pytest.mark.slow
@pytest.mark.own_broker
def test_the_examples_of_the_reference(tmp_path):
    """The examples of the producers write the records that the others print."""
    programs = client_examples()
    assert len(programs) == 15
    with Cluster(registry=True) as own:
        registry = {"http://127.0.0.1:8081": own.registry_url}
        with Reader(tmp_path, own.bootstrap, replace=registry) as reader:
            for source in programs.values():
                reader.start(f"python <<'END'\n{source}\nEND")
            for text, run in reader.started.items():
                if ".value" in text:
                    run.expect("...b'tea'...")
                else:
                    assert run.wait() == 0, run.lines


async def test_the_bulk_import_of_the_reference(shared_broker):
    page = load_examples("reference/api/producer.md")
    async with Producer(shared_broker.bootstrap) as producer:
        assert await page.import_prices(producer, {b"a": b"1", b"b": b"2"}) == 2
