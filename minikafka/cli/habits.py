"""Words that people bring from Kafka's own tools and from kcat, in the order and form of ours.

| typed | understood as |
|---|---|
| `minikafka -b HOST topics list`, `topics -b HOST list` | `topics list -b HOST` |
| `consume -t T`, `consume --topic T`, `topics describe --topic T` | the topic by itself |
| `topics --create …`, `--list`, `--describe`, `--alter`, `--delete` | the action |
| `--before -7d` | `--before=-7d` |
| `acls --add …`, `--list`, `--remove` | the action |
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

_CONNECTION: Final = ("-b", "--bootstrap-server", "-X", "-F", "--command-config")
_TOPIC_OPTIONS: Final = {
    "produce": ("-t", "--topic"),
    "consume": ("-t", "--topic"),
    "topics": ("--topic",),
    "partitions": ("--topic",),
}
_TIME_OPTIONS: Final = ("-t", "--time", "--before", "--to-datetime")
_ACTIONS: Final = {
    "topics": ("--list", "--describe", "--create", "--alter", "--delete"),
    "acls": ("--list", "--add", "--remove"),
}


def connection_word_count(words: Sequence[str]) -> int:
    """How many words at the beginning are `-b HOST` and its like; one more if a value is due."""
    count = 0
    while count < len(words) and words[count].startswith(_CONNECTION):
        count += 2 if words[count] in _CONNECTION else 1
    return count


def connection_last(words: Sequence[str]) -> list[str]:
    """`-b HOST` and `-X KEY=VALUE` from before a command to behind it."""
    count = connection_word_count(words)
    return [*words[count:], *words[:count]] if count < len(words) else list(words)


def in_our_words(tool: str, words: Sequence[str]) -> list[str]:
    """What stands behind the name of a tool, as its parser knows it."""
    found: list[str] = []
    for word in words:
        option, equals, value = word.partition("=")
        if found and found[-1] in _TIME_OPTIONS and word.startswith("-") and word[1:2].isdecimal():
            found[-1] += f"={word}"  # else argparse takes it for an option
        elif option not in _TOPIC_OPTIONS.get(tool, ()):
            found.append(word)
        elif equals:
            found.append(value)
    for action in _ACTIONS.get(tool, ()):
        if action in found:
            found.remove(action)
            return [action.removeprefix("--"), *found]
    return connection_last(found)
