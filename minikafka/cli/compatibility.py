"""Rewrites arguments in the style of Kafka's tools and kcat into the form that minikafka parses.

| The user types | The parser receives |
|---|---|
| `minikafka -b HOST topics list`, `topics -b HOST list` | `topics list -b HOST` |
| `consume -t T`, `consume --topic T`, `topics describe --topic T` | `T` as a positional argument |
| `topics --create …`, `--list`, `--describe`, `--alter`, `--delete` | the action of that name |
| `--before -7d`, `--cluster-id -K62…` | `--before=-7d`, `--cluster-id=-K62…` |
| `acls --add …`, `--list`, `--remove` | the action of that name |
"""

import re
from collections.abc import Sequence
from typing import Final

from minikafka.cli.exits import UsageError

_CONNECTION: Final = ("-b", "--bootstrap-server", "-X", "-F", "--command-config")
_TOPIC_OPTIONS: Final = {
    "produce": ("-t", "--topic"),
    "consume": ("-t", "--topic"),
    "dead-letters": ("--topic",),
    "topics": ("--topic",),
    "partitions": ("--topic",),
}
_TIME_OPTIONS: Final = ("-t", "--time", "--before", "--to-datetime", "--since", "--until")
_CLUSTER_ID_OPTIONS: Final = {"storage": ("-t", "--cluster-id"), "doctor": ("--cluster-id",)}
_ACTIONS: Final = {
    "topics": ("--list", "--describe", "--create", "--alter", "--delete"),
    "acls": ("--list", "--add", "--remove"),
}


def connection_word_count(words: Sequence[str]) -> int:
    """Return how many leading arguments belong to connection options such as `-b HOST`.

    The count includes an option's value even if that value has not been typed yet.
    """
    count = 0
    while count < len(words) and words[count].startswith(_CONNECTION):
        count += 2 if words[count] in _CONNECTION else 1
    return count


def move_connection_options_last(words: Sequence[str]) -> list[str]:
    """Move connection options such as `-b HOST` and `-X KEY=VALUE` from the start of the argument
    list to the end of the options.
    """
    count = connection_word_count(words)
    end = words.index("--", count) if "--" in words[count:] else len(words)
    return [*words[count:end], *words[:count], *words[end:]]


def normalize_arguments(tool: str, words: Sequence[str]) -> list[str]:
    """Rewrite arguments that are in the style of Kafka's tools or kcat into the form that
    minikafka's argument parsers accept.

    Raises UsageError if a topic option has no value, as after `--topic $UNSET`. Without the option,
    some commands would select all topics.
    """
    if tool in ("drill", "up"):  # Their arguments include the command of another program.
        return list(words)
    found: list[str] = []
    for index, word in enumerate(words):
        option, equals, value = word.partition("=")
        if found and _is_value_with_dash(tool, found[-1], word):
            # Otherwise argparse would treat the value as an option.
            found[-1] += f"={word}"
        elif option not in _TOPIC_OPTIONS.get(tool, ()):
            found.append(word)
        elif equals:
            found.append(value)
        elif not _is_followed_by_name(tool, words, index) or _lacks_action(tool, found):
            raise UsageError(f"{option} needs the name of a topic")
    for action in _ACTIONS.get(tool, ()):
        if action in found:
            found.remove(action)
            return [action.removeprefix("--"), *found]
    return move_connection_options_last(found)


def _is_followed_by_name(tool: str, words: Sequence[str], index: int) -> bool:
    """Return whether a topic option has a value. Commands that only read allow `--regex` first."""
    rest = words[index + 1 :]
    only_reads = tool in ("topics", "consume") and {"delete", "--delete"}.isdisjoint(words)
    return _starts_with_name(rest[1:] if only_reads and "--regex" in rest[:1] else rest)


def _starts_with_name(words: Sequence[str]) -> bool:
    """Return whether the parser would take the first word, or the one after `--`, for a name."""
    if words and words[0] == "--":
        return len(words) > 1
    return bool(words) and (not words[0].startswith("-") or words[0][1:].isdecimal())


def _lacks_action(tool: str, words: Sequence[str]) -> bool:
    """Return whether the parser would take the next word for the action of `partitions`."""
    return tool == "partitions" and connection_word_count(words) == len(words)


def _is_value_with_dash(tool: str, option: str, word: str) -> bool:
    """Return whether `word` is the value of `option` although it starts with a dash."""
    if option in _CLUSTER_ID_OPTIONS.get(tool, ()) and re.fullmatch(r"-[\w-]{21}", word):
        return True
    return option in _TIME_OPTIONS and word.startswith("-") and word[1:2].isdecimal()
