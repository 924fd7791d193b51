"""Bounded in-memory history of rates and events, recorded while a console page is open."""

from collections import deque
from collections.abc import Callable, Hashable, Iterable, Mapping, Sequence
from heapq import nsmallest
from typing import Final, Literal, NamedTuple

from minikafka.console.arguments import Json
from minikafka.text.wording import some_of

Tone = Literal["good", "warn", "bad", "info", "gap"]

NAMED: Final = 3
"""The number of names that a message of the console shows."""
_POINTS: Final = 300
_POINT_EVERY_MS: Final = 1900
_MAX_EVENTS: Final = 200
_EVENTS_SHOWN: Final = 60
_SUBJECTS: Final = 100_000
"""The maximum total number of topic and partition names that a timeline stores. The limit is needed
because a single event may name every partition of the cluster.
"""
_GAP_MS: Final = 10_000
"""A sample that is taken this much later than scheduled follows a gap, in which no page was open or
the cluster did not respond.
"""


def _late_after_ms(at_ms: int, every_s: float) -> float:
    """Return the time after which the next sample is late. The interval depends on the size of what
    was sampled, so the next sample's own interval says nothing about when it was due.
    """
    return at_ms + every_s * 1000 + _GAP_MS


class LruCache[K: Hashable, V]:
    """A mapping of limited size that evicts the least recently used entry."""

    def __init__(self, size: int) -> None:
        self._size = size
        self._values: dict[K, V] = {}

    def get(self, key: K, make: Callable[[], V]) -> V:
        """Return the value for a key, calling `make` to create it if it is missing."""
        value = self._values[key] = self._values.pop(key) if key in self._values else make()
        if len(self._values) > self._size:
            del self._values[next(iter(self._values))]
        return value

    def keep(self, is_kept: Callable[[V], bool]) -> None:
        self._values = {key: value for key, value in self._values.items() if is_kept(value)}


class Series:
    """A time series of (milliseconds since the epoch, value) points.

    A value of None marks a time at which the value is unknown.
    """

    def __init__(self) -> None:
        self.points: deque[tuple[int, float | None]] = deque(maxlen=_POINTS)
        self._late_after_ms = 0.0

    def add(self, at_ms: int, value: float | None, every_s: float = 0) -> None:
        """Add a point to the time series, and expect the next one in `every_s` seconds. If this
        point arrives much later than expected, mark a gap before it.

        If the last two points are very close in time, the new point replaces the last one.
        """
        points = self.points
        if points and at_ms > self._late_after_ms:
            points.append((points[-1][0], None))
        elif len(points) > 1 and 0 < points[-1][0] - points[-2][0] < _POINT_EVERY_MS:
            # Keep replacing the last point until it is far enough from the previous one.
            points.pop()
        points.append((at_ms, value))
        self._late_after_ms = _late_after_ms(at_ms, every_s)


class Rate[K: Hashable]:
    """A time series of how fast the sum of several counters grows, per second.

    A counter is ignored if it is missing from a sample or its value is None. If all counters are
    None, the rate is recorded as unknown.
    """

    def __init__(self) -> None:
        self.series = Series()
        self._at_ms = 0
        self._late_after_ms = 0.0
        self._counters: Mapping[K, int | None] = {}

    def add(self, at_ms: int, counters: Mapping[K, int | None], every_s: float = 0) -> None:
        """Sample the current values of the counters, and record their combined growth per second
        since the previous sample.

        A sample that comes too soon after the previous one is ignored. No rate is recorded if the
        sample comes much later than the previous sample's `every_s` announced.
        """
        before, elapsed_ms = self._counters, at_ms - self._at_ms
        if 0 <= elapsed_ms < _POINT_EVERY_MS:
            return
        is_on_time = elapsed_ms > 0 and at_ms <= self._late_after_ms
        self._at_ms, self._counters = at_ms, counters
        self._late_after_ms = _late_after_ms(at_ms, every_s)
        if is_on_time:
            pairs = [(before[key], now) for key, now in counters.items() if key in before]
            known = [now - then for then, now in pairs if then is not None and now is not None]
            rate = sum(max(0, growth) for growth in known) * 1000 / elapsed_ms
            self.series.add(at_ms, None if pairs and not known else rate, every_s)


class TimelineEvent(NamedTuple):
    """A timeline event, which describes a change and explains its cause.

    `subjects` holds the names of the affected topics or partitions, grouped by topic. These names
    replace the `{}` in `text`. An event without subjects concerns the whole cluster.
    """

    tone: Tone
    text: str
    why: str = ""
    subjects: Mapping[str, Sequence[str]] = {}

    def subject_count(self) -> int:
        return sum(map(len, self.subjects.values()))

    def text_for(self, topic: str | None) -> str:
        """Return the text of this timeline event, with the names of the affected topics or
        partitions filled in.

        If `topic` is given, only names from that topic are used. Otherwise the text covers all
        topics and lists internal topics last.
        """
        if not self.subjects:
            return self.text
        topics = [topic] if topic else nsmallest(NAMED, self.subjects, key=_own_first)
        names = [name for each in topics for name in self.subjects[each][:NAMED]]
        count = len(self.subjects[topic]) if topic else self.subject_count()
        return self.text.format(some_of(names, NAMED, count))


def _own_first(topic: str) -> tuple[bool, str]:
    return topic.startswith("__"), topic


class Timeline:
    """A bounded list of recent events in a cluster or a group, such as leader changes, with the
    time at which the console observed each. `count` is the total number of events, including old
    events that have been discarded.
    """

    def __init__(self) -> None:
        self.count = 0
        self._entries: deque[tuple[int, int, TimelineEvent]] = deque()
        self._subject_count = 0
        self._polled_at_ms: int | None = None
        self._late_after_ms = 0.0

    def poll(self, at_ms: int, found: Iterable[TimelineEvent], every_s: float = 0) -> None:
        """Add the events that one poll of the cluster found, and expect the next poll in `every_s`
        seconds. If this poll is much later than expected, first add an event that marks the gap.
        """
        if self._polled_at_ms is not None and at_ms > self._late_after_ms:
            seconds = round((at_ms - self._polled_at_ms) / 1000)
            away = f"{seconds} s" if seconds < 120 else f"{seconds // 60} min"
            why = (
                "No console page was open, or the cluster did not respond, "
                "so only the net changes during this time are known."
            )
            self.add(at_ms, TimelineEvent("gap", f"Not monitored for {away}.", why))
        self._polled_at_ms, self._late_after_ms = at_ms, _late_after_ms(at_ms, every_s)
        for event in found:
            self.add(at_ms, event)

    def add(self, at_ms: int, event: TimelineEvent) -> None:
        self.count += 1
        self._subject_count += event.subject_count()
        entries = self._entries
        while entries and (len(entries) >= _MAX_EVENTS or self._subject_count > _SUBJECTS):
            self._subject_count -= entries.popleft()[2].subject_count()
        entries.append((self.count, at_ms, event))

    def shown(self, topic: str | None = None, after: int = 0) -> list[Json]:
        """Return up to 60 of the timeline's most recent events as JSON, newest first.

        If `topic` is given, omit events about other topics. Events are numbered consecutively, and
        only those with a number greater than `after` are returned.
        """
        chosen = [
            (number, at_ms, each)
            for number, at_ms, each in reversed(self._entries)
            if number > after and (topic is None or not each.subjects or topic in each.subjects)
        ]
        return [
            {"id": number, "at": at_ms, "tone": h.tone, "text": h.text_for(topic), "why": h.why}
            for number, at_ms, h in chosen[:_EVENTS_SHOWN]
        ]
