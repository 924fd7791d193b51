"""Tests that the commands accept every command line, option and setting that a message suggests.

The messages are taken from the source code, so a new message is checked without being listed here.
"""

import ast
import inspect
import re
import shlex
from argparse import ArgumentParser
from collections.abc import Iterator
from contextlib import redirect_stderr, redirect_stdout
from functools import cache
from io import StringIO

import pytest
from harness.brokers.broker import PROJECT

from minikafka.cli.compatibility import normalize_arguments
from minikafka.cli.connecting.client_configs import CONSUMER, PRODUCER, REGISTRY
from minikafka.cli.main import _TOOLS, _parser
from minikafka.server.node import command_line

VALUE = "1"
"""The text that stands for each value that a message formats."""
COMMAND = rf"minikafka (?:{'|'.join(_TOOLS)})\b"
LINE = re.compile(rf"`({COMMAND}[^`]*)`|(?:^|(?:run|with): )({COMMAND}(?!:).*)")
OPTION = re.compile(r"(?<![\w-])--[a-z][a-z-]*[a-z](?![\w-])")
OTHER_PROGRAMS = re.compile(r"(^|/)(sim|testing|scripts)/|(banner|document|extras|completion)\.py")
"""The sources whose messages name the options of pytest, Kafka's scripts or other programs."""
OTHER_OPTIONS = {"--ulimit", "--export", "--generate", "--describe"}
parser_of = cache(_parser)


def text_of(node: ast.AST) -> str | None:
    """Return the text of a string, an f-string, or a call of the doctor's `command`."""
    match node:
        case ast.Constant(str(text)):
            return text.replace("%s", VALUE).replace("%d", VALUE)
        case ast.JoinedStr(parts):
            return "".join(text_of(part) or VALUE for part in parts)
        case ast.Call(ast.Name("command"), [_, *_] as arguments):
            words = [word for each in arguments for word in unpacked(each)]
            return f"`minikafka {shlex.join(text_of(word) or VALUE for word in words)}`"
    return None


def unpacked(argument: ast.expr) -> list[ast.expr]:
    match argument:
        case ast.Starred(ast.Tuple(words)):
            return words
        case ast.Starred(ast.Attribute(attr="topic_partition")):
            return [argument] * 2
    return [argument]


def texts_in(node: ast.AST) -> Iterator[str]:
    if isinstance(node, ast.Expr) and isinstance(node.value, ast.Constant):
        return  # This is a docstring.
    if (text := text_of(node)) is not None:
        yield text
    for child in ast.iter_child_nodes(node):
        if not (isinstance(node, ast.JoinedStr) and isinstance(child, ast.Constant)):
            yield from texts_in(child)


@cache
def messages() -> list[tuple[str, str]]:
    found = []
    for path in sorted([*PROJECT.glob("minikafka/**/*.*"), *PROJECT.glob("clients/**/*.py")]):
        if path.suffix not in (".py", ".js"):
            continue
        name, source = path.relative_to(PROJECT).as_posix(), path.read_text(encoding="utf-8")
        if path.suffix == ".js":
            source = re.sub(r"\$\{[^{}]*\}", VALUE, source)
            found += [(name, each) for each in re.findall(rf'["`]({COMMAND}[^"`]*)', source)]
        elif re.search(rf"{COMMAND}|--[a-z]|command\(", source):
            found += [(name, text) for text in texts_in(ast.parse(source))]
    return found


def refusal(line: str) -> str | None:
    """Return the error for a command line. A line without options may omit required arguments."""
    _, tool, *words = shlex.split(line)
    with redirect_stderr(StringIO()) as errors, redirect_stdout(StringIO()):
        try:
            parser_of(tool).parse_args(normalize_arguments(tool, words))
        except SystemExit as end:
            error = errors.getvalue().rpartition("error: ")[2]
            is_name = "required" in error and not any(word.startswith("-") for word in words)
            return error if end.code and not is_name else None
    return None


def options_of(parser: ArgumentParser) -> set[str]:
    found = set(parser._option_string_actions)
    for action in parser._actions:
        if isinstance(action.choices, dict):
            for each in action.choices.values():
                found |= options_of(each) if isinstance(each, ArgumentParser) else set()
    return found


@pytest.mark.parametrize(
    "line", ["minikafka topics lst", "minikafka storage format -g", "minikafka consume t --tail"]
)
def test_wrong_advice_is_noticed(line: str) -> None:
    assert refusal(line)


def test_suggested_command_lines_are_accepted() -> None:
    lines = {
        (found[1] or found[2]): name for name, text in messages() for found in LINE.finditer(text)
    }
    assert "minikafka cluster remove-voter 1" in lines
    assert [(name, line, why) for line, name in lines.items() if (why := refusal(line))] == []


def test_suggested_options_exist() -> None:
    by_tool = {tool.replace("-", "_"): options_of(parser_of(tool)) for tool in _TOOLS}
    of_broker = OPTION.findall(inspect.getsource(command_line))
    everything = set(of_broker).union(*by_tool.values())
    wrong = []
    for name, text in messages():
        if " " not in text or OTHER_PROGRAMS.search(name) or name.endswith("arguments.py"):
            continue
        known = by_tool.get(name.split("/")[-2], everything) if "/cli/" in name else everything
        named = set(OPTION.findall(LINE.sub("", text)))
        wrong += [(name, option) for option in named - known - OTHER_OPTIONS]
    assert wrong == []


def test_suggested_client_settings_exist() -> None:
    keys = {key for _, text in messages() for key in re.findall(r"-X ([a-z.]+\.[a-z]+)=", text)}
    assert keys
    assert keys <= {*CONSUMER, *PRODUCER, *REGISTRY}
