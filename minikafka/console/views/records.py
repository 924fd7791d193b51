"""Request handlers that browse, show and download records."""

from __future__ import annotations

from collections.abc import AsyncGenerator
from typing import Final

from minikafka.console.arguments import INT32_MAX, Arguments, Json, RequestError, long, whole_number
from minikafka.console.reading.entries import Entry, read_entry
from minikafka.console.reading.formats import FORMATS, Presenter
from minikafka.console.reading.scan import OffsetRange, Scan
from minikafka.console.watching.history import some_of
from minikafka.console.watching.logs import leader_offsets
from minikafka.console.watching.session import Session, describe_gaps
from minikafka.operations import Survey
from minikafka.operations.topics import first_offsets_from, partition_name
from minikafka.records.json_records import record_json
from minikafka_client import LogMark, TopicDescription, TopicPartition

_PARTITIONS_AT_ONCE: Final = 100
_EXPORTED_AT_ONCE: Final = 500
_BRIEF_CHARACTERS: Final = 300
_WHOLE_CHARACTERS: Final = 50_000


async def page(session: Session, arguments: Arguments) -> Json:
    """Return one page of a topic's records, oldest or newest first as the HTTP request specifies.

    To get the following page, pass the `next` field of a response as the `cursor` argument. To get
    only newer records, pass the `ends` field as the `after` argument. Both have the form
    `partition:offset,…`. The fields `passed` and `left` are the numbers of offsets (not records)
    that have been scanned and that remain.
    """
    topology = await session.topology()
    topic_partitions, note = _chosen(topology.topic(arguments.text("name")), arguments)
    is_forward = arguments.choice("order", ("", "oldest", "follow"), "") == "oldest"
    survey = await session.survey("records")
    starts = await leader_offsets(survey, topology, topic_partitions, LogMark.LOG_START)
    ends = await leader_offsets(survey, topology, topic_partitions, LogMark.HIGH_WATERMARK)
    ranges = {
        p: OffsetRange(p, starts[p], ends[p]) for p in topic_partitions if p in starts and p in ends
    }
    if unreachable := [
        partition_name(topic_partition)
        for topic_partition in topic_partitions
        if topic_partition not in ranges
    ]:
        survey.record_gap(some_of(unreachable), "skipped because no leader responded")

    after, cursor = (_positions(arguments, name) for name in ("after", "cursor"))
    origins = await _origins(survey, list(ranges), arguments, is_forward)
    for topic_partition, offset_range in ranges.items():
        offset_range.advance(after.get(topic_partition.partition), is_forward=True)
        offset_range.advance(origins.get(topic_partition), is_forward=is_forward)
    total = sum(each.length for each in ranges.values())
    for topic_partition, offset_range in ranges.items():
        offset_range.advance(cursor.get(topic_partition.partition), is_forward=is_forward)

    scan = Scan(survey, list(ranges.values()), arguments.text("search", ""), is_forward)
    async with session.reads:
        entries = await scan.run()
    presenter = _presenter(session, arguments, _BRIEF_CHARACTERS)
    left = sum(each.length for each in ranges.values())
    reached = {p.partition: s.start if is_forward else s.end for p, s in ranges.items()}
    return {
        "records": [await presenter.describe(entry) for entry in entries],
        "next": _written(cursor | reached) if left else None,
        "ends": _written(
            after | {topic_partition.partition: ends[topic_partition] for topic_partition in ranges}
        ),
        "passed": long(total - left),
        "left": long(left),
        "note": note,
        "missing": describe_gaps(survey.gaps),
    }


async def _origins(
    survey: Survey, topic_partitions: list[TopicPartition], arguments: Arguments, is_forward: bool
) -> dict[TopicPartition, int]:
    """Return the offset at which to start reading each partition, as selected by the HTTP request's
    `time` or `offset` argument. The record at that position is included in either reading
    direction.

    The result is empty if neither argument is given or if the user is following new records live.
    """
    beyond = 0 if is_forward else 1
    if arguments.text("order", "") == "follow":
        return {}
    if arguments.has("time"):
        return await first_offsets_from(
            survey, topic_partitions, arguments.number("time", 0, 2**62) + beyond
        )
    if arguments.has("offset"):
        return dict.fromkeys(topic_partitions, arguments.number("offset") + beyond)
    return {}


def _chosen(topic: TopicDescription, arguments: Arguments) -> tuple[list[TopicPartition], str]:
    """Return the partitions that the HTTP request selects with a list such as `3,7-9`, or by
    default all partitions of the topic.

    At most 100 partitions are returned. The second result is a note for the user if some were left
    out.
    """
    numbers = sorted(topic.partitions)
    if arguments.text("partitions", "").strip() not in ("", "all"):
        spans = [each.split("-", 1) for each in arguments.text("partitions").split(",")[:100]]
        bounds = [[whole_number("A partition", n, most=INT32_MAX) for n in each] for each in spans]
        numbers = [n for n in numbers if any(each[0] <= n <= each[-1] for each in bounds)]
        if not numbers:
            raise RequestError(
                f"The topic {topic.name} only has partitions 0 to {len(topic.partitions) - 1}."
            )
    note = ""
    if len(numbers) > _PARTITIONS_AT_ONCE:
        numbers = numbers[:_PARTITIONS_AT_ONCE]
        note = (
            f"Only partitions {numbers[0]} to {numbers[-1]} are shown. To see others, enter them "
            "in the Partitions field."
        )
    return [TopicPartition(topic.name, number) for number in numbers], note


def _pairs(arguments: Arguments, name: str) -> list[tuple[int, int]]:
    parts = [each.partition(":") for each in arguments.text(name, "").split(",") if each]
    return [(whole_number(name, p, most=INT32_MAX), whole_number(name, o)) for p, _, o in parts]


def _positions(arguments: Arguments, name: str) -> dict[int, int]:
    return dict(_pairs(arguments, name))


def _written(positions: dict[int, int]) -> str:
    return ",".join(f"{partition}:{offset}" for partition, offset in positions.items())


def _presenter(session: Session, arguments: Arguments, characters: int) -> Presenter:
    formats = (arguments.choice(name, FORMATS, "") for name in ("keyAs", "valueAs", "headersAs"))
    return Presenter(session.registry, characters, *formats)


async def named_entry(session: Session, arguments: Arguments) -> Entry:
    """Fetch the complete record that the `name`, `partition` and `offset` arguments identify.

    Raises RequestError if there is no such record, and ClientError if the fetch fails.
    """
    number, offset = arguments.number("partition", most=INT32_MAX), arguments.number("offset")
    return await _entry(session, TopicPartition(arguments.text("name"), number), offset)


async def _entry(session: Session, topic_partition: TopicPartition, offset: int) -> Entry:
    if topic_partition not in (await session.topology()).partitions:
        raise RequestError(f"There is no partition {partition_name(topic_partition)}.")
    async with session.reads:
        return await read_entry(await session.admin("records"), topic_partition, offset)


async def single(session: Session, arguments: Arguments) -> Json:
    """Return one record, truncating only keys and values that are too large for a browser to
    show.
    """
    presenter = _presenter(session, arguments, _WHOLE_CHARACTERS)
    return await presenter.describe(await named_entry(session, arguments))


async def part(session: Session, arguments: Arguments) -> AsyncGenerator[bytes, None]:
    """Return the raw bytes of a record's key or value as a download."""

    async def pieces() -> AsyncGenerator[bytes, None]:
        is_key = arguments.choice("part", ("key", "value")) == "key"
        record = (await named_entry(session, arguments)).record
        yield (record.key if is_key else record.value) or b""

    return pieces()


async def export(session: Session, arguments: Arguments) -> AsyncGenerator[bytes, None]:
    """Return a file download with the records that the HTTP request's `places` argument lists as
    `partition:offset` pairs, up to a maximum of 500.

    The format is that of `minikafka consume --json`, which omits transaction markers.
    """
    topic, topic_partitions = (
        arguments.text("name"),
        _pairs(arguments, "places")[:_EXPORTED_AT_ONCE],
    )

    async def lines() -> AsyncGenerator[bytes, None]:
        for partition, offset in topic_partitions:
            entry = await _entry(session, TopicPartition(topic, partition), offset)
            if entry.kind != "marker":
                yield record_json(topic, partition, *entry.record).encode() + b"\n"

    return lines()
