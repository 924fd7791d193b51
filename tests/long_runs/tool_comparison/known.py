"""The differences that are meant to be."""

import re

# (tool, what a differing line looks like, why)
_MEANT = [
    (
        "kafka-configs",
        r"queued\.max\.request\.bytes=",
        "memory is bounded unless somebody says otherwise",
    ),
]


def without_known(
    tool: str, theirs: list[str], ours: list[str]
) -> tuple[list[str], list[str], list[str]]:
    """Both answers without what is known to differ, and the reasons that have been used."""
    reasons = []
    for of_tool, pattern, reason in _MEANT:
        if tool == of_tool:
            kept = [
                [line for line in side if not re.match(pattern, line)] for side in (theirs, ours)
            ]
            if kept != [theirs, ours]:
                reasons.append(reason)
            theirs, ours = kept
    return theirs, ours, reasons
