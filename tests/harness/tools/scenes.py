"""Plays the console's scenes without a browser, and states what those about retries must show."""

from collections.abc import Iterator
from itertools import count
from typing import Any

from harness.tools.console import ConsoleClient

_LOST = ["A stored 0", "B stored 1 lost"]
_NUMBERED = ["A p0 #0 stored 0", "B p0 #1 stored 1 lost"]
_RECOGNIZED = [*_NUMBERED, "B retry p0 #1 recognized 1"]
_OVERTAKEN = ["AB stored 0", "CD failed", "EF stored 2", "GH stored 4"]
_REFUSED = [
    "AB p0 #0 stored 0",
    "CD p0 #2 failed",
    "EF p0 #4 out of order",
    "GH p0 #6 out of order",
]
_RETRIED = ["CD retry p0 #2 stored 2", "EF retry p0 #4 stored 4", "GH retry p0 #6 stored 6"]
OUTCOMES = {
    "lost-acknowledgement": [
        ("AB", "", _LOST),
        ("ABB", "", [*_LOST, "B retry stored 2"]),
        ("ABB", "AB", _NUMBERED),
        ("ABB", "AB", _RECOGNIZED),
        ("ABB", "ABCC", [*_RECOGNIZED, "C p0 #2 stored 2 lost", "C p1 #0 stored 3"]),
    ],
    "failed-batch": [
        ("", "", []),
        ("ABEFGH", "", _OVERTAKEN),
        ("ABEFGHCD", "", [*_OVERTAKEN, "CD retry stored 6"]),
        ("ABEFGHCD", "AB", _REFUSED),
        ("ABEFGHCD", "ABCDEFGH", _REFUSED + _RETRIED),
    ],
}
"""The `outcome` of each step."""


def outcome(step: dict[str, Any]) -> tuple[object, ...]:
    """Return the logs and the batches of a step. Producer ids are numbered as they appear."""
    picture, rows = step["picture"], []
    ids: dict[str, int] = {}
    for each in picture["batches"]:
        producer = each["producerId"]
        words = (
            "".join(each["records"]),
            each["isRetry"] and "retry",
            producer and f"p{ids.setdefault(producer, len(ids))} #{each['sequence']}",
            each["outcome"],
            each["offset"],
            each["isResponseLost"] and "lost",
        )
        rows.append(" ".join(filter(None, words)))
    return *("".join(r["label"] for r in each["records"]) for each in picture["partitions"]), rows


def play(client: ConsoleClient, name: str) -> Iterator[dict[str, Any]]:
    """Start a scene, and yield its state at each step."""

    def has_arrived(state: dict[str, Any]) -> bool:
        playing = state["playing"]
        return bool(playing["failure"]) or (playing["step"] or {}).get("number") == number

    client.post("what-if/begin", name=name)
    for number in count(1):
        playing = client.until(has_arrived, "what-if")["playing"]
        assert playing["failure"] is None, playing["failure"]
        yield playing
        if not playing["step"]["next"]:
            return
        client.post("what-if/next", after=number)
