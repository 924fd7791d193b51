"""Parses the `-o` option of `minikafka consume` and resolves it to offsets in each partition."""

import re
from collections.abc import Iterable, Mapping
from typing import Final, NamedTuple

from minikafka.cli.exits import UsageError
from minikafka.cli.notation.times import time_ms
from minikafka.cli.terminal.output import print_message
from minikafka.operations import Survey, offsets_at
from minikafka.operations.topics import partition_name
from minikafka_client import LATEST, TopicPartition

Logs = Mapping[TopicPartition, range]

CUT_RECORD: Final = "the reader took all of the last record, so the output ends within it"
"""Takes the place of the `goal` of a read whose time limit has cut a record."""
NOT_JOINED: Final = "the read could begin, because the group was never joined"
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
    """The range of records to consume.

    The start is a keyword such as "beginning", an offset, or a timestamp. A negative offset counts
    records from the end. `until_ms` is the timestamp at which to stop.
    """

    word: str | None = None
    offset: int | None = None
    from_ms: int | None = None
    until_ms: int | None = None

    @property
    def has_start(self) -> bool:
        return (self.word, self.offset, self.from_ms) != (None, None, None)

    @property
    def selects_by_time(self) -> bool:
        """Whether the read has an end time, and does not resume at an offset.

        A read that resumes must stop at the first later record, or its next run would skip that.
        """
        return self.until_ms is not None and self.offset is None and self.word != STORED


def parse_range(words: Iterable[str]) -> Range:
    """Combine all values of the `-o` option of `minikafka consume` into one start position and an
    optional end time.

    Raises UsageError for invalid values.
    """
    found = Range()
    for word in words:
        if word.startswith("e@") and found.until_ms is None:
            found = found._replace(until_ms=time_ms(word[2:], f"-o {word}"))
        elif found.has_start:
            raise UsageError(f"-o {word}: a start position was already given")
        elif word in _WORDS:
            found = found._replace(word=_WORDS[word])
        elif word.startswith(("s@", "@")):
            found = found._replace(from_ms=time_ms(word.partition("@")[2], f"-o {word}"))
        elif re.fullmatch(r"-?\d+", word):
            found = found._replace(offset=int(word))
        else:
            raise UsageError(
                f"invalid -o {word}: expected beginning, end, stored, N, -N, s@TIME or e@TIME (to "
                "stop at the end of the log, use -e)"
            )
    return found


def goal(count: int | None, *, ends: bool) -> str | None:
    """Describe what completes a read, or return None if the read has no end."""
    if ends:
        return "the read reached its end"
    return None if count is None else f"the count of -c {count} was reached"


async def stable_parts(survey: Survey, logs: Logs) -> Logs:
    """Return the part of each log that precedes its first open transaction."""
    ends = await offsets_at(survey, logs, LATEST, read_committed=True)
    return {p: range(logs[p].start, min(logs[p].stop, end.offset)) for p, end in ends.items()}


def within_logs(found: dict[TopicPartition, int], logs: Logs) -> dict[TopicPartition, int]:
    """Move each start beyond a log's end to that end, where a reset would replay the log."""
    beyond = {each: logs[each].stop for each, at in found.items() if at > logs[each].stop}
    for each, end in beyond.items():
        print_message(
            f"minikafka consume: {partition_name(each)}: warning: offset {found[each]} is out of "
            f"range; continuing at {end}"
        )
    return found | beyond


async def starts(
    survey: Survey, committed: Mapping[TopicPartition, int], logs: Logs, wanted: Range, reset: str
) -> dict[TopicPartition, int]:
    """Return the first offset to read in each partition. This function does not handle `-o -N`,
    which selects the last N records.

    `reset` is "earliest" or "latest". With `-o stored`, it selects where to start in partitions
    that have no committed offset.
    """
    first = {topic_partition: log.start for topic_partition, log in logs.items()}
    end = {topic_partition: log.stop for topic_partition, log in logs.items()}
    if wanted.word == STORED:
        return (first if reset == "earliest" else end) | dict(committed)
    if wanted.from_ms is not None:
        return await _at_time(survey, logs, wanted.from_ms)
    if wanted.offset is not None:
        return dict.fromkeys(logs, wanted.offset)
    return end if wanted.word == END else first


async def _at_time(survey: Survey, logs: Logs, time_ms: int) -> dict[TopicPartition, int]:
    found = await offsets_at(survey, logs, time_ms)
    return {
        topic_partition: logs[topic_partition].stop
        if each.offset < 0
        else min(each.offset, logs[topic_partition].stop)
        for topic_partition, each in found.items()
    }
