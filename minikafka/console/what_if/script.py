"""What a scene is made of."""

from __future__ import annotations

from collections.abc import AsyncGenerator, Callable
from typing import Final, NamedTuple

from minikafka.console.asking import Json
from minikafka.console.what_if.stage import Stage

_WORDS_OF_THE_PICTURE: Final = "log end, high watermark, acks=all, leader epoch, fenced, voter"


class Step(NamedTuple):
    """What is told when something has happened. `next` labels the button that goes on.

    A state that the cluster does not stay in for as long as one reads is shown as a `still`.
    """

    title: str
    text: str
    next: str | None = None
    still: Json | None = None


Steps = AsyncGenerator[Step, None]


class Scene(NamedTuple):
    """`play` acts on the stage up to each step, and tells only what it has seen happen.

    `answer` is the page in docs/answers that measures the same; `brokers` how many it needs.
    The terms in `prologue` are explained before it begins; the picture shows no others until a
    step has explained them.
    """

    name: str
    title: str
    summary: str
    answer: str
    play: Callable[[Stage], Steps]
    brokers: int = 3
    prologue: str = _WORDS_OF_THE_PICTURE


def listed(items: list[int] | list[str]) -> str:
    """`1, 2 and 3`."""
    *others, last = [str(each) for each in items] or ["none"]
    return f"{', '.join(others)} and {last}" if others else last


def brokers(ids: list[int]) -> str:
    """`broker 1`, `brokers 1 and 2`."""
    return f"broker{'s' if len(ids) > 1 else ''} {listed(ids)}"
