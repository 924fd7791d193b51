"""Derives the commands with their flags, and their exit statuses.

Most commands are started, and stopped as soon as they use their parser. A command that has no
parser is looked for in the source: in the `match` statement of its `main`, or in the `case`
patterns of its shell script.
"""

import inspect
import re
import sys
import tomllib
from argparse import Action, ArgumentParser, _SubParsersAction
from collections.abc import Callable, Iterator
from contextlib import suppress
from functools import partial
from importlib import import_module
from importlib.util import find_spec
from typing import NoReturn

import pytest
from harness.project_files import ROOT
from harness.tools.commands import captured

from minikafka.cli import compatibility, exits
from minikafka.cli import main as cli
from minikafka.cli.commands.scripts import names
from minikafka.runtime.system import INTERRUPT_SIGNALS
from minikafka.scripts import main as scripts
from minikafka.scripts.options import Syntax
from minikafka.server.node import command_line
from stable.record import Entry, argument, entries

_MODULES = ("", ".broker", ".scripts", ".sim", ".protocol", ".settings")
_FLAG = re.compile(r"(?<![\w-])--?[a-z][a-z-]*")
_WITHOUT_PARSER = ("kafka-server-start", "kafka-run-class")


def command_lines() -> set[Entry]:
    found = {*_installed(), *_tools(), *_scripts(), *_broker(), *_modules()}
    statuses = {value for value in vars(exits).values() if type(value) is int}
    statuses |= {128 + number for number in INTERRUPT_SIGNALS}
    return found | {Entry(f"status {value}") for value in statuses}


def _installed() -> Iterator[Entry]:
    project = tomllib.loads((ROOT / "pyproject.toml").read_text(encoding="utf-8"))
    yield from (Entry(f"command {name}") for name in project["project"]["scripts"])
    yield from (Entry(f"extra {name}") for name in project["project"]["optional-dependencies"])
    wheel = project["tool"]["hatch"]["build"]["targets"]["wheel"]
    for path, name in wheel["shared-scripts"].items():
        # A shell script lists its flags in patterns such as `-h | --help)`.
        patterns = re.findall(r"(?m)^ +(-[^)\n]*)\)", (ROOT / path).read_text(encoding="utf-8"))
        flags = _FLAG.findall(" ".join(patterns))
        yield from entries(f"command {name}", (f"optional {flag}" for flag in flags))


def _tools() -> Iterator[Entry]:
    for tool in re.findall(r"(?m)^  ([a-z-]+)  ", cli.USAGE_TEXT):
        name = f"command minikafka {tool}"
        if tool in cli._TOOLS:
            yield from _parsed_by(name, partial(cli.main, [tool]))
        elif f'case "{tool}"' in inspect.getsource(cli.main):
            yield Entry(name)
    for shell in ("bash", "zsh", "fish"):
        if captured(partial(cli.main, ["completion", shell])).code == exits.OK:
            yield Entry(f"command minikafka completion {shell}")
    for table in (compatibility._TOPIC_OPTIONS, compatibility._ACTIONS):
        for tool, flags in table.items():
            yield from (Entry(f"command minikafka {tool}", f"spelling {each}") for each in flags)


def _scripts() -> Iterator[Entry]:
    for script in names.SCRIPTS:
        if script in _WITHOUT_PARSER:
            yield Entry(f"command {script}")
        else:
            yield from _parsed_by(f"command {script}", partial(scripts.main, [script]))
    yield from (Entry(f"command kafka-run-class {e}") for e in names.CLASS_OF_SCRIPT.values())


def _broker() -> Iterator[Entry]:
    """Try each flag of the help on the parser, which has no table of its flags."""
    for flag in {"-h", *_FLAG.findall(command_line.HELP)}:
        for words in ([flag], [flag, "json"], [flag, "0"]):
            with suppress(command_line.UsageError):
                if command_line.parse_command_line(words).file is None:
                    yield Entry(
                        "command minikafka-broker", f"optional {flag}{' VALUE' * (len(words) - 1)}"
                    )


def _modules() -> Iterator[Entry]:
    for module in (f"minikafka{suffix}" for suffix in _MODULES):
        spec = find_spec(module)
        if spec and spec.submodule_search_locations:
            spec = find_spec(f"{module}.__main__")
        if spec:
            yield Entry(f"command python -m {module}")
    simulation = import_module("minikafka.sim.__main__")
    yield from _parsed_by("command python -m minikafka.sim", simulation.main)
    protocol = inspect.getsource(import_module("minikafka.protocol.__main__").main)
    for action in re.findall(r'case \["(\w+)"', protocol):
        yield Entry(f"command python -m minikafka.protocol {action}")


class _Found(BaseException):
    """Stops a program when it is about to parse its arguments, and carries its parser."""


def _parsed_by(name: str, main: Callable[[], int]) -> Iterator[Entry]:
    """Start a program, and describe the parser that it gives its arguments to."""

    def stop(parser: object, *words: object) -> NoReturn:
        raise _Found(parser)

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(sys, "argv", [name])
        patch.setattr(ArgumentParser, "parse_known_args", stop)
        patch.setattr(ArgumentParser, "parse_known_intermixed_args", stop)
        patch.setattr(Syntax, "parse", stop)
        with pytest.raises(_Found) as found:
            captured(main)
    (parser,) = found.value.args
    yield from _syntax(name, parser) if isinstance(parser, Syntax) else _parser(name, parser)


def _syntax(name: str, syntax: Syntax) -> Iterator[Entry]:
    values = dict(key.partition(" ")[::2] for key in syntax.options)
    values |= {old: values.get(new, "") for old, new in syntax.old_names.items()}
    yield Entry(name)
    for flag, value in values.items():
        if not value or value.startswith("["):
            yield Entry(name, f"optional --{flag}")
        if value:
            yield Entry(name, f"optional --{flag} VALUE")


def _parser(name: str, parser: ArgumentParser) -> Iterator[Entry]:
    yield Entry(name)
    positionals = [action for action in parser._actions if not action.option_strings]
    for action in parser._actions:
        if isinstance(action, _SubParsersAction):
            yield Entry(name, argument("action", is_required=action.required))
            for word, below in action.choices.items():
                yield from _parser(f"{name} {word}", below)
        else:
            flags = action.option_strings or [f"word {positionals.index(action) + 1}"]
            yield from (Entry(name, detail) for detail in _action(flags, action))
    # The flags of a group are not named, so that the group can gain others.
    groups = [each for each in parser._mutually_exclusive_groups if each.required]
    yield from (Entry(name, f"required choice {n + 1} among flags") for n in range(len(groups)))


def _action(flags: list[str], action: Action) -> Iterator[str]:
    """Describe the ways to write a flag or a positional argument."""
    is_required = action.required and action.nargs not in ("?", "*", "...")
    # A required flag can gain another spelling, so only one of them counts as required.
    main = next((flag for flag in flags if flag.startswith("--")), flags[0])
    for flag in flags:
        if not action.option_strings:
            yield argument(flag, is_required=is_required)
        else:
            forms = [""] * (action.nargs in (0, "?", "*")) + [" VALUE"] * (action.nargs != 0)
            yield from (argument(flag + f, is_required=is_required and flag == main) for f in forms)
        if action.nargs in ("*", "+", "...") or type(action).__name__ == "_AppendAction":
            yield f"several {flag}"
    yield from (f"value {main} {choice}" for choice in action.choices or ())
