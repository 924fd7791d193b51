"""The types and text helpers for writing the console's guided scenes (step-by-step failure
demonstrations).
"""

from collections.abc import AsyncGenerator, Callable, Mapping, Sequence
from typing import Final, NamedTuple

from minikafka.console.arguments import Json
from minikafka.console.what_if.stage import Stage
from minikafka_client import PartitionInfo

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


Steps = AsyncGenerator[Step]


class Requirement(NamedTuple):
    """Something that a scene needs and the cluster lacks, as a short label and as a sentence, with
    the command that starts a suitable cluster.
    """

    label: str
    text: str
    command: str = "minikafka up --faults --console"


class Scene(NamedTuple):
    """The definition of a guided scene, which is a step-by-step failure demonstration in the
    console.

    `play` acts on the cluster and yields each step after observing its outcome. `step_count`
    returns how many steps `play` will yield for a given cluster. `explanation` holds the paragraphs
    that are shown with the last step. `answer` names the page in docs/answers that measures the
    same behavior, if there is one. The steps link to the console's copy of each page in
    `answer_links`, with the given text. `brokers` is the number of brokers required. `check_racks`
    receives the rack of each broker and the voters, and returns what else the scene needs.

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
    answer_links: Mapping[str, str] = {}
    check_racks: Callable[[Mapping[int, str | None], Sequence[int]], Requirement | None] | None = (
        None
    )

    def missing(self, racks: Mapping[int, str | None], voters: Sequence[int]) -> Requirement | None:
        """Return what a cluster lacks for this scene, given the rack of each of its brokers."""
        if self.check_racks and (requirement := self.check_racks(racks, voters)):
            return requirement
        if len(racks) >= self.brokers:
            return None
        return Requirement(
            f"needs {self.brokers} brokers, not {len(racks)}",
            f"This scene needs {self.brokers} brokers.",
            f"minikafka up --faults --console --brokers {self.brokers}",
        )


def listed(items: list[int] | list[str]) -> str:
    """Join items as in "1, 2 and 3"."""
    *others, last = [str(each) for each in items] or ["none"]
    return f"{', '.join(others)} and {last}" if others else last


def brokers(ids: list[int]) -> str:
    """Format broker ids as in "broker 1" or "brokers 1 and 2"."""
    return f"broker{'s' if len(ids) > 1 else ''} {listed(ids)}"


def why_elected(partition: PartitionInfo) -> str:
    """Return a sentence that says why a partition's leader was chosen after a failure."""
    leader, order = partition.leader, ", ".join(map(str, partition.replicas))
    chose = f"The controller chose broker {leader}, because it"
    # A replica that comes earlier in the list may have joined the ISR since the election.
    if leader != next((each for each in partition.replicas if each in partition.isr), None):
        return f"{chose} was still in the ISR."
    return f"{chose} is the first in the list of replicas ({order}) that is still in the ISR."
