"""Request handlers that browse, show and download records."""

from __future__ import annotations

from collections.abc import AsyncGenerator
from typing import Final

from minikafka.console.asking import INT32_MAX, Arguments, Json, Refusal, long, whole_number
from minikafka.console.reading.entries import Entry, read_entry
from minikafka.console.reading.formats import FORMATS, Presenter
from minikafka.console.reading.scan import Scan, Stretch
from minikafka.console.watching.history import some_of
from minikafka.console.watching.logs import leaders_marks
from minikafka.console.watching.visit import Visit, sentences
from minikafka.operations import Survey
from minikafka.operations.topics import first_offsets_from, partition_name
from minikafka.records.json_records import record_json
from minikafka_client import LogMark, TopicDescription, TopicPartition

_PARTITIONS_AT_ONCE: Final = 100
_EXPORTED_AT_ONCE: Final = 500
_BRIEF_CHARACTERS: Final = 300
_WHOLE_CHARACTERS: Final = 50_000


async def page(visit: Visit, arguments: Arguments) -> Json:
    """Return the next page of records in the requested order.

    Positions have the form `partition:offset,…`. Pass a response's `next` as `cursor` to get the
    following page, or its `ends` as `after` to get only newer records. `passed` and `left` count
    offsets, not records.
    """
    topology = await visit.topology()
    places, note = _chosen(topology.topic(arguments.text("name")), arguments)
    is_forward = arguments.choice("order", ("", "oldest", "follow"), "") == "oldest"
    survey = await visit.survey("records")
    starts = await leaders_marks(survey, topology, places, LogMark.LOG_START)
    ends = await leaders_marks(survey, topology, places, LogMark.HIGH_WATERMARK)
    stretches = {p: Stretch(p, starts[p], ends[p]) for p in places if p in starts and p in ends}
    if unreachable := [partition_name(place) for place in places if place not in stretches]:
        survey.miss(some_of(unreachable), "skipped because no leader responded")

    after, cursor = (_positions(arguments, name) for name in ("after", "cursor"))
    origins = await _origins(survey, list(stretches), arguments, is_forward)
    for place, stretch in stretches.items():
        stretch.advance(after.get(place.partition), is_forward=True)
        stretch.advance(origins.get(place), is_forward=is_forward)
    total = sum(each.length for each in stretches.values())
    for place, stretch in stretches.items():
        stretch.advance(cursor.get(place.partition), is_forward=is_forward)

    scan = Scan(survey, list(stretches.values()), arguments.text("search", ""), is_forward)
    async with visit.reads:
        entries = await scan.run()
    presenter = _presenter(visit, arguments, _BRIEF_CHARACTERS)
    left = sum(each.length for each in stretches.values())
    reached = {p.partition: s.start if is_forward else s.end for p, s in stretches.items()}
    return {
        "records": [await presenter.describe(entry) for entry in entries],
        "next": _written(cursor | reached) if left else None,
        "ends": _written(after | {place.partition: ends[place] for place in stretches}),
        "passed": long(total - left),
        "left": long(left),
        "note": note,
        "missing": sentences(survey.gaps),
    }


async def _origins(
    survey: Survey, places: list[TopicPartition], arguments: Arguments, is_forward: bool
) -> dict[TopicPartition, int]:
    """Return the offset at which to start reading each partition for a `time` or `offset` argument.

    The record at that position is included in either direction.
    """
    beyond = 0 if is_forward else 1
    if arguments.text("order", "") == "follow":
        return {}
    if arguments.has("time"):
        return await first_offsets_from(survey, places, arguments.number("time", 0, 2**62) + beyond)
    if arguments.has("offset"):
        return dict.fromkeys(places, arguments.number("offset") + beyond)
    return {}


def _chosen(topic: TopicDescription, arguments: Arguments) -> tuple[list[TopicPartition], str]:
    """Return the partitions selected by a list such as `3,7-9`, or all partitions.

    Also return a note for the user if the selection had to be truncated.
    """
    numbers = sorted(topic.partitions)
    if arguments.text("partitions", "").strip() not in ("", "all"):
        spans = [each.split("-", 1) for each in arguments.text("partitions").split(",")[:100]]
        bounds = [[whole_number("A partition", n, most=INT32_MAX) for n in each] for each in spans]
        numbers = [n for n in numbers if any(each[0] <= n <= each[-1] for each in bounds)]
        if not numbers:
            raise Refusal(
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


def _presenter(visit: Visit, arguments: Arguments, characters: int) -> Presenter:
    formats = (arguments.choice(name, FORMATS, "") for name in ("keyAs", "valueAs", "headersAs"))
    return Presenter(visit.registry, characters, *formats)


async def named_entry(visit: Visit, arguments: Arguments) -> Entry:
    """Fetch the complete record that the `name`, `partition` and `offset` arguments identify.

    Raises Refusal if there is no such record, and ClientError if the fetch fails.
    """
    number, offset = arguments.number("partition", most=INT32_MAX), arguments.number("offset")
    return await _entry(visit, TopicPartition(arguments.text("name"), number), offset)


async def _entry(visit: Visit, place: TopicPartition, offset: int) -> Entry:
    if place not in (await visit.topology()).partitions:
        raise Refusal(f"There is no partition {partition_name(place)}.")
    async with visit.reads:
        return await read_entry(await visit.admin("records"), place, offset)


async def single(visit: Visit, arguments: Arguments) -> Json:
    """Return one record, truncating only keys and values that are too large for a browser to
    show.
    """
    presenter = _presenter(visit, arguments, _WHOLE_CHARACTERS)
    return await presenter.describe(await named_entry(visit, arguments))


async def part(visit: Visit, arguments: Arguments) -> AsyncGenerator[bytes, None]:
    """Return the raw bytes of a record's key or value as a download."""

    async def pieces() -> AsyncGenerator[bytes, None]:
        is_key = arguments.choice("part", ("key", "value")) == "key"
        record = (await named_entry(visit, arguments)).record
        yield (record.key if is_key else record.value) or b""

    return pieces()


async def export(visit: Visit, arguments: Arguments) -> AsyncGenerator[bytes, None]:
    """Return the records listed in the `places` argument as a download.

    The format is that of `minikafka consume --json`, which omits transaction markers.
    """
    topic, places = arguments.text("name"), _pairs(arguments, "places")[:_EXPORTED_AT_ONCE]

    async def lines() -> AsyncGenerator[bytes, None]:
        for partition, offset in places:
            entry = await _entry(visit, TopicPartition(topic, partition), offset)
            if entry.kind != "marker":
                yield record_json(topic, partition, *entry.record).encode() + b"\n"

    return lines()
