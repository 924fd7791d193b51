"""Draws the first release and the steps of a deployment."""

import re
from random import Random
from typing import NamedTuple

from minikafka_client import Assignor
from minikafka_client.assignors import assign_round_robin

SESSION_S = 15
HEARTBEAT_S = 2

ASSIGNORS = {
    "range": ["range"],
    "sticky": ["sticky", "range"],
    "both": ["cooperative-sticky", "range"],
    "cooperative": ["cooperative-sticky"],
    "custom": [Assignor("custom", assign_round_robin, cooperative=True), "cooperative-sticky"],
    "modern": [],
}
"""The assignors of each style of membership. The style `modern` is the protocol of KIP-848."""
NEXT_STYLES = {
    "range": ["both", "sticky", "modern"],
    "sticky": ["range", "both", "modern"],
    "both": ["cooperative", "range", "modern"],
    "cooperative": ["both", "custom", "modern"],
    "custom": ["cooperative", "modern"],
    "modern": ["cooperative", "range"],
}
"""The styles that can follow each one. Consecutive classic releases must share an assignor."""
SUBSCRIPTIONS = ["a", "b", "a b", "a c", "[ac]", "[abc]"]
"""Lists of topics, and patterns. The topic `c` does not exist at first."""
STEP_WEIGHTS = {
    "restart": 2,
    "change_topics": 3,
    "change_style": 3,
    "canary": 1,
    "roll_back": 2,
    "subscribe": 1,
    "scale_up": 3,
    "scale_down": 1,
    "crash": 1,
    "replace_unreachable": 1,
    "add_partition": 1,
    "create_or_delete_topic": 2,
    "disturb_links": 2,
    "cut_off": 1,
    "move_coordinator": 4,
}
"""The methods of `Deployment` that are steps, and how often each is drawn."""
_STEP_COUNT = 6


class Release(NamedTuple):
    """The configuration of an instance."""

    style: str
    topics: str
    is_static: bool
    is_service: bool
    start: str
    revocation_s: float

    @property
    def is_modern(self):
        return self.style == "modern"

    @property
    def subscription(self):
        """The names of the subscribed topics, and the pattern or None."""
        return ([], self.topics) if "[" in self.topics else (self.topics.split(), None)

    def wants(self, topic):
        return re.fullmatch(self.topics.replace(" ", "|"), topic) is not None


class Step(NamedTuple):
    """A step has its own seed, so that it stays the same when other steps are dropped.

    If `pause_s` is None, the group must settle before the next step.
    """

    name: str
    seed: int
    pause_s: float | None


class Plan(NamedTuple):
    seed: int
    broker_count: int
    instance_count: int
    release: Release
    steps: dict[int, Step]

    def only(self, numbers):
        """Return this plan with only the steps that have these numbers."""
        return self._replace(steps={number: self.steps[number] for number in sorted(numbers)})

    @property
    def arguments(self):
        """The arguments with which `search.py` repeats this plan."""
        return " ".join(map(str, ["--first", self.seed, "--only", *self.steps]))


def draw_plan(seed):
    random = Random(seed)
    release = Release(
        style=random.choice([*ASSIGNORS, "cooperative", "modern"]),
        topics=random.choice(SUBSCRIPTIONS),
        is_static=random.random() < 0.6,
        is_service=random.random() < 0.4,
        start="latest" if random.random() < 0.3 else "earliest",
        revocation_s=random.choice([0, 1.5]),
    )
    names = random.choices(list(STEP_WEIGHTS), list(STEP_WEIGHTS.values()), k=_STEP_COUNT)
    pauses_s = [0.3, 0.3, 1, 2, 3, None, None]
    steps = [Step(name, random.randrange(1000), random.choice(pauses_s)) for name in names]
    # Three brokers take several times the CPU time of one, so they are only worth a failover.
    broker_count = 3 if "move_coordinator" in names and random.random() < 0.4 else 1
    return Plan(seed, broker_count, random.choice([1, 2, 2, 3, 3]), release, dict(enumerate(steps)))
