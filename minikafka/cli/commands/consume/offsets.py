"""`-o` of `consume`: words for offsets, and what they mean in a partition."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from typing import Final, NamedTuple

from minikafka.cli.exits import UsageError
from minikafka.cli.notation.times import time_ms
from minikafka.operations import Survey, offsets_at
from minikafka_client import EARLIEST, LATEST, Consumer, TopicPartition

Logs = Mapping[TopicPartition, range]

BEGINNING: Final = "beginning"
END: Final = "end"
STORED: Final = "stored"
_WORDS: Final = {
    "beginning": BEGINNING,
    "earliest": BEGINNING,
    "start": BEGINNING,
    "oldest": BEGINNING,
    "end": END,
    "latest": END,
    "newest": END,
    "stored": STORED,
}


class Range(NamedTuple):
    """Where to start: a word, an offset (negative: from the end), or a time; where to stop."""

    word: str | None = None
    offset: int | None = None
    from_ms: int | None = None
    until_ms: int | None = None

    @property
    def is_said(self) -> bool:
        """Whether a start was given."""
        return (self.word, self.offset, self.from_ms) != (None, None, None)


def parse_range(words: Iterable[str]) -> Range:
    """All words of `-o` together. UsageError."""
    found = Range()
    for word in words:
        if word.startswith("e@") and found.until_ms is None:
            found = found._replace(until_ms=time_ms(word[2:], f"-o {word}"))
        elif found.is_said:
            raise UsageError(f"-o {word}: there is a start already")
        elif word in _WORDS:
            found = found._replace(word=_WORDS[word])
        elif word.startswith(("s@", "@")):
            found = found._replace(from_ms=time_ms(word.partition("@")[2], f"-o {word}"))
        elif re.fullmatch(r"-?\d+", word):
            found = found._replace(offset=int(word))
        else:
            raise UsageError(
                f"-o {word}: beginning, end, stored, N, -N, s@MS or e@MS; -e ends at the end"
            )
    return found


async def log_ranges(
    survey: Survey, places: Iterable[TopicPartition], *, read_committed: bool
) -> dict[TopicPartition, range]:
    """The offsets that can be read now, of the partitions whose leaders tell."""
    first = await offsets_at(survey, places, EARLIEST)
    ends = await offsets_at(survey, first, LATEST, read_committed=read_committed)
    return {place: range(first[place].offset, end.offset) for place, end in ends.items()}


async def starts(
    survey: Survey, consumer: Consumer, logs: Logs, wanted: Range, reset: str
) -> dict[TopicPartition, int]:
    """The first offset to read in each log, but for `-N`. `reset`: earliest or latest."""
    first = {place: log.start for place, log in logs.items()}
    end = {place: log.stop for place, log in logs.items()}
    if wanted.word == STORED and logs:
        return (first if reset == "earliest" else end) | await consumer.committed(logs)
    if wanted.from_ms is not None:
        return await _at_time(survey, logs, wanted.from_ms)
    if wanted.offset is not None:
        return dict.fromkeys(logs, wanted.offset)
    return end if wanted.word == END else first


async def stops(survey: Survey, logs: Logs, wanted: Range) -> dict[TopicPartition, int]:
    """The first offset not to read in each log: where it ends now, or the time of `e@`."""
    if wanted.until_ms is None:
        return {place: log.stop for place, log in logs.items()}
    return await _at_time(survey, logs, wanted.until_ms)


async def _at_time(survey: Survey, logs: Logs, time_ms: int) -> dict[TopicPartition, int]:
    found = await offsets_at(survey, logs, time_ms)
    return {
        place: logs[place].stop if each.offset < 0 else min(each.offset, logs[place].stop)
        for place, each in found.items()
    }
