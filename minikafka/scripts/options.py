"""Parses a command line in the same way as JOpt Simple, the library that most of Kafka's tools use.

`argparse` is unsuitable because JOpt Simple has different rules: a long option may start with a
single dash, an option's value may start with a dash, and arguments that belong to no option are
ignored.
"""

import re
import sys
from collections.abc import Iterable, Mapping, Sequence
from typing import Final, NamedTuple, NoReturn

from minikafka.cli.exits import UsageError

KAFKA_VERSION: Final = "4.4.0"
"""The release whose tools the scripts imitate, which `--version` prints."""

CONNECTION: Final = {
    "bootstrap-server HOST:PORT": "the brokers to connect to, separated by commas",
    "command-config FILE": "a client properties file, for example with TLS and SASL settings",
}
CONTROLLER: Final = {
    "bootstrap-controller HOST:PORT": "the controllers to connect to, instead of --bootstrap-server"
}
_STANDARD: Final = {"help": "print this text", "version": "print the version of Kafka"}
_ZOOKEEPER_OPTIONS: Final = ("zookeeper", "authorizer-properties")


class Syntax(NamedTuple):
    """The definition of the command-line options that a script accepts.

    `options` maps each option to its help text. The key is `name` for a flag, `name VALUE` if the
    option needs a value, and `name [VALUE]` if the value is optional. `old_names` maps option names
    that Kafka has deprecated or removed to their current names.
    """

    purpose: str
    options: Mapping[str, str]
    old_names: Mapping[str, str] = {}

    def parse(self, words: Sequence[str]) -> Options:
        """Parse the command-line arguments. Raises UsageError if they are invalid. Raises
        SystemExit after printing the help or the version.
        """
        found = Options(self._scan(words))
        if not words or "help" in found:
            self._print_help()
        if "version" in found:
            print(KAFKA_VERSION)
            raise SystemExit(0)
        return found

    def _scan(self, words: Sequence[str]) -> list[tuple[str, str]]:
        value_names = dict(key.partition(" ")[::2] for key in (*self.options, *_STANDARD))
        given, rest = [], list(reversed(words))
        while rest and (word := rest.pop()) != "--":
            if not word.startswith("-") or word == "-":
                continue
            typed, equals, value = word.removeprefix("-").removeprefix("-").partition("=")
            name = self.old_names.get(typed, typed)
            if name not in value_names:
                hint = "; there is no ZooKeeper, so use --bootstrap-server with a broker's address"
                raise UsageError(
                    f"{typed} is not a recognized option{hint * (typed in _ZOOKEEPER_OPTIONS)}"
                )
            if value_names[name] and not equals:
                is_optional = value_names[name].startswith("[")
                if rest and not (is_optional and rest[-1].startswith("-")):
                    value = rest.pop()
                elif not is_optional:
                    raise UsageError(f"Option {typed} requires an argument")
            given.append((name, value))
        return given

    def _print_help(self) -> NoReturn:
        lines = [f"  --{key:<36} {text}" for key, text in {**self.options, **_STANDARD}.items()]
        lines += [f"  --{old:<36} an old name of --{new}" for old, new in self.old_names.items()]
        print(self.purpose, *lines, sep="\n", file=sys.stderr)
        raise SystemExit(1)


class Options:
    """The parsed command-line options of a script, looked up by name without the leading dashes.
    The methods raise UsageError if an option is missing or invalid.
    """

    def __init__(self, given: Sequence[tuple[str, str]]) -> None:
        self.given = given

    def __contains__(self, name: str) -> bool:
        return bool(self.values(name))

    def values(self, name: str) -> list[str]:
        """Return the values of an option that may be repeated."""
        return [value for each, value in self.given if each == name]

    def get(self, name: str) -> str | None:
        values = self.values(name)
        if len(values) > 1:
            raise UsageError(
                f"Found multiple arguments for option {name}, but you asked for only one"
            )
        return values[0] if values else None

    def require(self, name: str) -> str:
        value = self.get(name)
        if value is None:
            raise UsageError(f'Missing required argument "[{name}]"')
        return value

    def integer(self, name: str, default: int = -1) -> int:
        value = self.get(name)
        if value is None:
            return default
        if not is_integer(value):
            raise UsageError(f"Cannot parse argument '{value}' of option {name}")
        return int(value)

    def properties(self, name: str) -> dict[str, str]:
        """Return the `key=value` arguments of a repeatable option as a dictionary. An argument
        without `=` is a key with an empty value.
        """
        return dict(each.partition("=")[::2] for each in self.values(name))

    def action(self, actions: Iterable[str]) -> str:
        """Return which of the options in `actions`, such as `list` or `create`, is on the command
        line. Raises UsageError unless exactly one of them is given.
        """
        names = list(actions)
        chosen = [name for name in names if name in self]
        if len(chosen) != 1:
            listed = ", ".join(f"--{name}" for name in names)
            raise UsageError(f"Command must include exactly one action: {listed}")
        return chosen[0]

    def warn_ignored(self, *names: str) -> None:
        """Print a warning for each of these options that is on the command line."""
        for name in names:
            if name in self:
                print(f"minikafka: the option --{name} is ignored", file=sys.stderr)

    def forbid(self, name: str, *others: str) -> None:
        """Raise UsageError if the option `name` is given together with any of the options in
        `others`.
        """
        for other in others:
            if other != name and name in self and other in self:
                raise UsageError(f'Option "[{name}]" can\'t be used with option "[{other}]"')


def is_integer(text: str) -> bool:
    return re.fullmatch(r"[+-]?[0-9]{1,19}", text) is not None


def topic_pattern(text: str) -> re.Pattern[str]:
    """Compile the regular expression given with `--topic`. A comma is treated like `|`, so the user
    can list several topics.
    """
    try:
        return re.compile(text.replace(",", "|").replace(" ", "").strip("\"'"))
    except re.error, RecursionError, OverflowError:
        raise UsageError(f"{text} is an invalid regex.") from None
