"""Tests the layout of every command's help, and that the parsers accept its examples."""

import re
from functools import cache

import pytest
from harness.tools.commands import captured
from harness.tools.help_examples import examples_in

from minikafka.cli.compatibility import normalize_arguments
from minikafka.cli.main import _TOOLS, _parser
from minikafka.cli.terminal.help_pages import actions_of
from minikafka.scripts import storage
from minikafka.server.node.command_line import HELP, parse_command_line

parser_of = cache(_parser)


def pages_of(tool: str) -> dict[str, str]:
    """Return the help of a command and of its actions, by names such as `topics create`."""
    parsers = [parser_of(tool), *actions_of(parser_of(tool)).values()]
    return {each.prog.removeprefix("minikafka "): each.format_help() for each in parsers}


@pytest.mark.parametrize("tool", _TOOLS)
def test_help_opens_with_a_description_and_examples_that_parse(tool: str) -> None:
    for name, text in pages_of(tool).items():
        assert re.match(r"usage: (.+\n)+\n([A-Z](.+\n)+\n)+examples:\n", text), name
        examples = examples_in(text)
        assert len(examples) in (1, 2), name
        more = examples_in(text.replace("\nexamples:", "").replace("more examples:", "examples:"))
        for words, _ in examples + more:
            assert words[: len(name.split())] == name.split()
            parser_of(tool).parse_args(normalize_arguments(tool, words[1:]))


def test_the_help_of_the_broker_has_examples_that_parse() -> None:
    for_development, from_a_file = (parse_command_line(words[1:]) for words, _ in examples_in(HELP))
    assert for_development.dev
    assert (from_a_file.file, from_a_file.overrides) == ("server.properties", ["num.partitions=3"])


@pytest.mark.parametrize("tool", _TOOLS)
def test_connection_options_come_last(tool: str) -> None:
    for name, text in pages_of(tool).items():
        before, _, after = text.partition("\nconnection options:\n")
        assert not re.search(r"(?m)^  -[bXF]\b", before), name
        last = set(re.findall(r"(?m)^  (-[bXF]|--?[a-z][a-z-]*)\b", after))
        assert last <= {"-b", "-X", "-F", "--bootstrap-controller"}, name


@pytest.mark.parametrize("tool", _TOOLS)
def test_help_fits_a_narrow_terminal(tool: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("COLUMNS", "80")
    lines = [line for text in pages_of(tool).values() for line in text.splitlines()]
    # argparse does not wrap an option's list of choices.
    assert [line for line in lines if len(line) > 80 and not line.startswith("  -")] == []


def test_the_usage_names_only_required_options() -> None:
    usage = pages_of("topics")["topics alter"].partition("\n")[0]
    assert usage == "usage: minikafka topics alter [options] -p N TOPIC"


def test_the_examples_of_kafka_storage_use_its_name() -> None:
    def show_help() -> int:
        with pytest.raises(SystemExit):
            storage.run(["format", "--help"])
        return 0

    shown = captured(show_help).out
    assert "\n  kafka-storage format -c " in shown
    assert "minikafka" not in shown
