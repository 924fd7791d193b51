"""Words that people bring from Kafka's own tools and from kcat, in the order and form of ours.

| typed | understood as |
|---|---|
| `minikafka -b HOST topics list`, `topics -b HOST list` | `topics list -b HOST` |
| `consume -t T`, `consume --topic T`, `topics describe --topic T` | the topic by itself |
| `topics --create …`, `--list`, `--describe`, `--alter`, `--delete` | the action |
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
}
_ACTIONS: Final = {
    "topics": ("--list", "--describe", "--create", "--alter", "--delete"),
    "acls": ("--list", "--add", "--remove"),
}


def connection_last(words: Sequence[str]) -> list[str]:
    """`-b HOST` and `-X KEY=VALUE` from before a command to behind it."""
    count = 0
    while count < len(words) and words[count].startswith(_CONNECTION):
        count += 2 if words[count] in _CONNECTION else 1
    return [*words[count:], *words[:count]] if count < len(words) else list(words)


def in_our_words(tool: str, words: Sequence[str]) -> list[str]:
    """What stands behind the name of a tool, as its parser knows it."""
    found = []
    for word in words:
        option, equals, value = word.partition("=")
        if option not in _TOPIC_OPTIONS.get(tool, ()):
            found.append(word)
        elif equals:
            found.append(value)
    for action in _ACTIONS.get(tool, ()):
        if action in found:
            found.remove(action)
            return [action.removeprefix("--"), *found]
    return connection_last(found)
