"""Names the internal topics and validates topic names, using Kafka's error messages."""

from __future__ import annotations

from typing import Final

METADATA_TOPIC: Final = "__cluster_metadata"
CONSUMER_OFFSETS_TOPIC: Final = "__consumer_offsets"
TRANSACTION_STATE_TOPIC: Final = "__transaction_state"
SHARE_GROUP_STATE_TOPIC: Final = "__share_group_state"
SCHEMAS_TOPIC: Final = "_schemas"
"""The default topic of a schema registry. To the brokers, it is an ordinary topic."""

INTERNAL_TOPICS: Final = {
    CONSUMER_OFFSETS_TOPIC: "offsets.topic.num.partitions",
    TRANSACTION_STATE_TOPIC: "transaction.state.log.num.partitions",
    SHARE_GROUP_STATE_TOPIC: "share.coordinator.state.topic.num.partitions",
}
"""Maps each internal topic to the setting for its partition count.

Only brokers write to these topics, but clients may read them.
"""

MAX_LENGTH: Final = 249
_LEGAL: Final = frozenset("abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-")


def illegal_name_reason(name: str) -> str | None:
    """Return the reason why `name` is not a valid topic name, or None if it is valid."""
    if not name:
        reason = "the empty string is not allowed"
    elif name in (".", ".."):
        reason = f"'{name}' is not allowed"
    elif len(name) > MAX_LENGTH:
        reason = f"the length of '{name}' is longer than the max allowed length {MAX_LENGTH}"
    elif not _LEGAL.issuperset(name):
        reason = (
            f"'{name}' contains one or more characters other than ASCII alphanumerics, "
            "'.', '_' and '-'"
        )
    else:
        return None
    return f"Topic name is invalid: {reason}"


def collision_key(name: str) -> str:
    """Return the topic name as it appears in metric names, where `.` becomes `_`.

    Two topics with the same key cannot coexist, because their metrics would collide.
    """
    return name.replace(".", "_")


def may_collide(name: str) -> bool:
    """Return whether a topic name contains `.` or `_`, and so could collide with another topic's
    name in metric names.
    """
    return "." in name or "_" in name
