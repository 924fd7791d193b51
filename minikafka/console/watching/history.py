"""What the console remembers of the time in which a page was open. All of it is bounded."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Hashable, Iterable, Mapping, Sequence
from heapq import nsmallest
from typing import Final, Generic, Literal, NamedTuple, TypeVar

from minikafka import wording
from minikafka.console.asking import Json

K = TypeVar("K", bound=Hashable)
V = TypeVar("V")

Tone = Literal["good", "warn", "bad", "info", "gap"]

_NAMED: Final = 3
_POINTS: Final = 300
_POINT_EVERY_MS: Final = 1900
_HAPPENINGS: Final = 200
_HAPPENINGS_SHOWN: Final = 60
_SUBJECTS: Final = 100_000
"""Of all happenings together: one of them may name every partition of the cluster."""
_GAP_MS: Final = 10_000
"""So much later than it was due, a reading shows that nobody was watching."""


class Recent(Generic[K, V]):
    """A mapping that drops what was not used for the longest time."""

    def __init__(self, size: int) -> None:
        self._size = size
        self._values: dict[K, V] = {}

    def get(self, key: K, make: Callable[[], V]) -> V:
        """The value of this key, which is made if there is none."""
        value = self._values[key] = self._values.pop(key) if key in self._values else make()
        if len(self._values) > self._size:
            del self._values[next(iter(self._values))]
        return value

    def keep(self, is_kept: Callable[[V], bool]) -> None:
        """Drop all others."""
        self._values = {key: value for key, value in self._values.items() if is_kept(value)}


class Series:
    """Points of (ms since 1970, value); a value of None begins a gap."""

    def __init__(self) -> None:
        self.points: deque[tuple[int, float | None]] = deque(maxlen=_POINTS)

    def add(self, at_ms: int, value: float, every_s: float = 0) -> None:
        """`every_s` is the interval at which it is measured while a page is open."""
        points = self.points
        if points and at_ms - points[-1][0] > _GAP_MS + every_s * 1000:
            points.append((points[-1][0], None))
        elif len(points) > 1 and 0 < points[-1][0] - points[-2][0] < _POINT_EVERY_MS:
            points.pop()  # the last point follows the present until it is far enough
        points.append((at_ms, value))


class Rate(Generic[K]):
    """How fast some counters grow, together, per second. One that is missing adds nothing."""

    def __init__(self) -> None:
        self.series = Series()
        self._at_ms = 0
        self._counters: Mapping[K, int] = {}

    def add(self, at_ms: int, counters: Mapping[K, int], every_s: float = 0) -> None:
        """As `Series.add`."""
        before, elapsed_ms = self._counters, at_ms - self._at_ms
        if 0 <= elapsed_ms < _POINT_EVERY_MS:
            return
        self._at_ms, self._counters = at_ms, counters
        if 0 < elapsed_ms <= _GAP_MS + every_s * 1000:
            growth = sum(max(0, now - before.get(key, now)) for key, now in counters.items())
            self.series.add(at_ms, growth * 1000 / elapsed_ms, every_s)


class Happening(NamedTuple):
    """A change and its reason.

    `subjects` names topics or partitions, by topic; they stand for the `{}` in the text. Without
    any it concerns the whole cluster.
    """

    tone: Tone
    text: str
    why: str = ""
    subjects: Mapping[str, Sequence[str]] = {}

    def subject_count(self) -> int:
        """Of all topics."""
        return sum(map(len, self.subjects.values()))

    def told(self, topic: str | None) -> str:
        """The text, about one topic or about all; the user's own come before Kafka's."""
        if not self.subjects:
            return self.text
        topics = [topic] if topic else nsmallest(_NAMED, self.subjects, key=_own_first)
        names = [name for each in topics for name in self.subjects[each][:_NAMED]]
        count = len(self.subjects[topic]) if topic else self.subject_count()
        return self.text.format(some_of(names, count))


def some_of(names: Sequence[str], count: int = 0) -> str:
    """As many as an event of a timeline names."""
    return wording.some_of(names, _NAMED, count)


def _own_first(topic: str) -> tuple[bool, str]:
    return topic.startswith("__"), topic


class Timeline:
    """Happenings with the time at which they were seen; `count` is how many there ever were."""

    def __init__(self) -> None:
        self.count = 0
        self._entries: deque[tuple[int, int, Happening]] = deque()
        self._subject_count = 0
        self._looked_at_ms: int | None = None

    def look(self, at_ms: int, found: Iterable[Happening], every_s: float = 0) -> None:
        """Add what a look has found, after a gap if the one before it was long ago."""
        away_ms = 0 if self._looked_at_ms is None else at_ms - self._looked_at_ms
        self._looked_at_ms = at_ms
        if away_ms > _GAP_MS + every_s * 1000:
            seconds = round(away_ms / 1000)
            away = f"{seconds} s" if seconds < 120 else f"{seconds // 60} min"
            why = "Of what happened meanwhile only the outcome is known."
            self.add(at_ms, Happening("gap", f"Not watched for {away}.", why))
        for happening in found:
            self.add(at_ms, happening)

    def add(self, at_ms: int, happening: Happening) -> None:
        """Add one; the oldest make room."""
        self.count += 1
        self._subject_count += happening.subject_count()
        entries = self._entries
        while entries and (len(entries) >= _HAPPENINGS or self._subject_count > _SUBJECTS):
            self._subject_count -= entries.popleft()[2].subject_count()
        entries.append((self.count, at_ms, happening))

    def shown(self, topic: str | None = None, after: int = 0) -> list[Json]:
        """The newest first: all or those that concern a topic, since `count` was `after`."""
        chosen = [
            (number, at_ms, each)
            for number, at_ms, each in reversed(self._entries)
            if number > after and (topic is None or not each.subjects or topic in each.subjects)
        ]
        return [
            {"id": number, "at": at_ms, "tone": h.tone, "text": h.told(topic), "why": h.why}
            for number, at_ms, h in chosen[:_HAPPENINGS_SHOWN]
        ]
