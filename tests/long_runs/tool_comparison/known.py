"""The intended differences between the tools' output for Apache Kafka and for minikafka."""

import re

# Each entry has the tool, a pattern for the differing lines, and the reason.
_MEANT = [
    (
        "kafka-configs",
        r"queued\.max\.request\.bytes=",
        "minikafka limits the memory for queued requests by default",
    ),
    (
        "kafka-configs",
        r"minikafka\.emulate\.kafka=",
        "only minikafka needs a setting to have Kafka's defaults",
    ),
]


def without_known(
    tool: str, theirs: list[str], ours: list[str]
) -> tuple[list[str], list[str], list[str]]:
    """Remove the known differences from both outputs. Also return the reasons that applied."""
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
