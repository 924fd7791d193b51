"""The types and text helpers for writing the console's guided scenes (step-by-step failure
demonstrations).
"""

from __future__ import annotations

from collections.abc import AsyncGenerator, Callable
from typing import Final, NamedTuple

from minikafka.console.arguments import Json
from minikafka.console.what_if.stage import Stage

_DIAGRAM_TERMS: Final = "log end, high watermark, acks=all, leader epoch, fenced, voter"


class Step(NamedTuple):
    """One step of a failure demonstration in the console, with the text to display. `next` labels
    the button for the next step.

    If the cluster's state is too short-lived to watch, `still` holds a snapshot to show instead of
    the live view.
    """

    title: str
    text: str
    next: str | None = None
    still: Json | None = None


Steps = AsyncGenerator[Step, None]


class Scene(NamedTuple):
    """The definition of a guided scene, which is a step-by-step failure demonstration in the
    console.

    `play` acts on the cluster and yields each step after observing its outcome. `step_count`
    returns how many steps `play` will yield for a given cluster. `explanation` holds the paragraphs
    that are shown with the last step. `answer` names the page in docs/answers that measures the
    same behavior, if there is one. `brokers` is the number of brokers required.

    `prologue` lists the glossary terms that are explained before the first step. The scene's
    diagram uses any other glossary term only after a step has explained it.
    """

    name: str
    title: str
    summary: str
    answer: str | None
    play: Callable[[Stage], Steps]
    step_count: Callable[[Stage], int]
    explanation: tuple[str, ...]
    brokers: int = 3
    prologue: str = _DIAGRAM_TERMS


def listed(items: list[int] | list[str]) -> str:
    """Join items as in "1, 2 and 3"."""
    *others, last = [str(each) for each in items] or ["none"]
    return f"{', '.join(others)} and {last}" if others else last


def brokers(ids: list[int]) -> str:
    """Format broker ids as in "broker 1" or "brokers 1 and 2"."""
    return f"broker{'s' if len(ids) > 1 else ''} {listed(ids)}"
