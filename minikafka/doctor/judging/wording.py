"""Formats names, amounts and commands for the messages of `minikafka doctor`."""

import shlex
from collections.abc import Iterable
from typing import Final

from minikafka.text.wording import some_of

_NAMED: Final = 3
_DURATIONS: Final = (
    (365 * 86_400_000, "years"),
    (86_400_000, "days"),
    (3_600_000, "hours"),
    (60_000, "minutes"),
    (1000, "s"),
)


def some(names: Iterable[object]) -> str:
    """Join names as in "a and b" or "a, b, c and 5 more"."""
    texts = [str(name) for name in names]
    # A fourth name is more useful than "1 more".
    return some_of(texts, _NAMED if len(texts) > _NAMED + 1 else len(texts), last=" and ")


def named(kind: str, names: Iterable[object]) -> str:
    """Join names after a singular or plural noun, as in "topic a" or "topics a and b"."""
    listed = list(names)
    return f"{kind}{'' if len(listed) == 1 else 's'} {some(listed)}"


def partition_names(topic_partitions: Iterable[tuple[str, int]]) -> tuple[str, ...]:
    """Return the sorted names of partitions, such as `orders-0`."""
    return tuple(f"{topic}-{partition}" for topic, partition in sorted(topic_partitions))


def duration(ms: float) -> str:
    """Format a duration in the largest unit that gives a value of about two or more."""
    for unit_ms, name in _DURATIONS:
        if ms >= 1.95 * unit_ms:
            return f"{ms / unit_ms:,.0f} {name}"
    return f"{ms:.0f} ms"


def command(*words: object) -> str:
    """Return a shell-quoted `minikafka` command line in backticks."""
    return f"`{shlex.join(['minikafka', *map(str, words)])}`"


def set_config(topic: str, key: str, value: object) -> str:
    """Return the command line that sets a topic config."""
    return command("configs", "alter", "topic", topic, "--set", f"{key}={value}")
