"""Checks that the broker's defaults for groups lie between the configured minimums and maximums.

The rules and their order are the same as in Kafka's startup checks.
"""

from collections.abc import Callable, Iterable, Mapping
from typing import Any

from minikafka.server.settings.declare import SettingError
from minikafka.server.settings.kinds import has_duplicates

_BOUNDED = {
    "consumer": ("heartbeat.interval.ms", "session.timeout.ms", "assignment.interval.ms"),
    "share": (
        "heartbeat.interval.ms",
        "session.timeout.ms",
        "assignment.interval.ms",
        "delivery.count.limit",
        "partition.max.record.locks",
        "record.lock.duration.ms",
    ),
    "streams": ("heartbeat.interval.ms", "session.timeout.ms", "assignment.interval.ms"),
}
"""For each group type, the settings that have `group.TYPE.min.…` and `group.TYPE.max.…` limits."""


def require_group_limits(given: Mapping[str, str], value: Callable[[str], Any]) -> None:
    """Raise SettingError if the broker's group settings contradict each other.

    `given` contains the keys that were set, and `value` returns the value of any key. Group types
    that have only default values are skipped.
    """
    require_distinct_tags(given, "group.streams.rack.aware.assignment.tags")
    for kind, bounded in _BOUNDED.items():
        prefix = f"group.{kind}."
        if any(key.startswith(prefix) for key in given):
            for smaller, larger, may_be_equal in _ordered(prefix, bounded):
                low, high = value(smaller), value(larger)
                if low > high or (low == high and not may_be_equal):
                    word = "at most" if may_be_equal else "less than"
                    raise SettingError(
                        smaller, str(low), f"must be {word} {larger}, which is {high}"
                    )


def require_distinct_tags(given: Mapping[str, str], key: str) -> None:
    """Raise SettingError if the list of client tags in the setting `key` has a duplicate."""
    text = given.get(key, "")
    if has_duplicates(text):
        raise SettingError(
            key, text, "distinct keys", f"{key} must not contain duplicate tag keys."
        )


def _ordered(prefix: str, bounded: Iterable[str]) -> Iterable[tuple[str, str, bool]]:
    """Yield the pairs of broker settings for one group type in which the first value must not
    exceed the second, such as a minimum and a maximum session timeout.

    Each item is a tuple of (first setting, second setting, whether their values may be equal).
    """
    for name in bounded:
        lowest, highest = f"{prefix}min.{name}", f"{prefix}max.{name}"
        yield lowest, highest, True
        yield lowest, prefix + name, True
        yield prefix + name, highest, True
    yield f"{prefix}heartbeat.interval.ms", f"{prefix}session.timeout.ms", False
    if prefix == "group.share.":
        yield f"{prefix}max.size", f"{prefix}max.share.sessions", True
    if prefix == "group.streams.":
        yield f"{prefix}num.standby.replicas", f"{prefix}max.standby.replicas", True
        yield f"{prefix}num.warmup.replicas", f"{prefix}max.warmup.replicas", True
        yield f"{prefix}min.task.offset.interval.ms", f"{prefix}task.offset.interval.ms", True
