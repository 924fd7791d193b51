"""Says what a change of one topic config does to the topic's records."""

import re
from collections.abc import Iterator, Mapping
from typing import Final, NamedTuple

from minikafka.server.settings.kinds import parse_list
from minikafka.text.wording import counted

_POLICY: Final = "cleanup.policy"
_AGE: Final = "retention.ms"
_LIMITS: Final = (_AGE, "retention.bytes")
_NEEDED_POLICY: Final = {
    **dict.fromkeys(_LIMITS, "delete"),
    "delete.retention.ms": "compact",
    "max.compaction.lag.ms": "compact",
    "min.cleanable.dirty.ratio": "compact",
    "min.compaction.lag.ms": "compact",
}

_Values = Mapping[str, str | None]


class Effect(NamedTuple):
    """A consequence of a change, and whether it deletes records or needs a warning otherwise."""

    text: str
    deletes: bool = False
    warns: bool = False


_IMPORTS: Final = Effect(
    "Imported records whose timestamps are already older than the retention can be deleted within "
    "minutes.",
    True,
)


def effects(now: _Values, key: str, value: str | None, replicas: int = 1) -> Iterator[Effect]:
    """Yield the consequences of giving `key` a new value, which is None if it is unknown.

    `now` holds the topic's current configs, and `replicas` is its lowest replication factor.
    """
    policy = set(parse_list(now[_POLICY] or ""))
    # Compaction applies the age limit to the records that have no key.
    only_keyless = key == _AGE and policy == {"compact"}
    if key in _NEEDED_POLICY and _NEEDED_POLICY[key] not in policy and not only_keyless:
        yield Effect(
            f"This has no effect and deletes nothing, because the topic's {_POLICY} does not "
            f"include {_NEEDED_POLICY[key]}."
        )
    elif key.startswith("local.retention.") and now.get("remote.storage.enable") != "true":
        yield Effect("This has no effect, because the topic does not use tiered storage.")
    elif value is None:
        if key in (_POLICY, *_LIMITS):
            yield Effect("The default is unknown, and may delete records.", True)
    elif key == _POLICY and (new := set(parse_list(value))) <= {"compact", "delete"}:
        yield from _of_policy(now, policy, new)
        # See docs/operating/retention.md#importing-old-records.
        if policy == {"delete"} and new > policy and int(now[_AGE] or -1) >= 0:
            yield _IMPORTS
    elif key in _LIMITS and re.fullmatch(r"-1|\+?[0-9]{1,19}", value.strip()):
        yield _of_limit(key, int(now[key] or -1), int(value), only_keyless=only_keyless)
    elif key == "min.insync.replicas" and int(value) > replicas:
        yield Effect(
            f"The topic has only {counted(replicas, 'replica')}, so the minimum acts as "
            f"{replicas}. Writes with acks=all fail unless every replica is in sync.",
            warns=True,
        )


def _of_limit(key: str, old: int, new: int, *, only_keyless: bool) -> Effect:
    is_age = key == _AGE
    if new < 0:
        return Effect(f"Records will not be deleted for their {'age' if is_age else 'total size'}.")
    if 0 <= old <= new:
        return Effect("The limit does not shrink, so this deletes no further records.")
    if only_keyless:
        return Effect(
            "If the topic has records without a key from before it was compacted, compaction can "
            "delete those with timestamps older than that. Records with a key are not affected.",
            True,
        )
    which = "with timestamps older than that" if is_age else "beyond that size in a partition"
    return Effect(
        f"Records {which} can be deleted within minutes, in whole segments, even if they are "
        "unread.",
        True,
    )


def _of_policy(now: _Values, old: set[str], new: set[str]) -> Iterator[Effect]:
    if "compact" in new - old:
        yield Effect(
            "Compaction will delete all but the latest record of each key, and every record "
            "without a key, by default once it is older than retention.ms. New records must have "
            "a key.",
            True,
        )
    if "compact" in old - new:
        yield Effect("Compaction stops.")
    if "delete" in old - new:
        yield Effect("The retention limits no longer apply.")
    if "delete" in new - old:
        limits = " or ".join(f"{key}={now[key]}" for key in _LIMITS if int(now[key] or -1) >= 0)
        text = f"Records beyond {limits} can be deleted within minutes, even the latest of a key."
        yield Effect(text, True) if limits else Effect("The retention is unlimited.")
