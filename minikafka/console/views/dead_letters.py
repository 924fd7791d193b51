"""Request handlers that list the records in a dead-letter topic and resend them to their original
topics.
"""

import asyncio
from collections.abc import AsyncIterator, Sequence
from contextlib import aclosing, asynccontextmanager
from typing import Any, Final, NamedTuple

from minikafka.console.arguments import (
    INT64_MAX,
    ROWS_PER_PAGE,
    Arguments,
    Json,
    RequestError,
    long,
    places_text,
)
from minikafka.console.reading.entries import Entry
from minikafka.console.reading.formats import show
from minikafka.console.reading.registry import RegistryDecoder
from minikafka.console.views.records import require_same_topic
from minikafka.console.views.schema_check import SchemaCheck
from minikafka.console.watching.session import Session, describe_gaps
from minikafka.operations import Survey, offsets_at
from minikafka.operations.dead_letters import (
    DeadLetter,
    OffsetRange,
    Resender,
    ResendPlan,
    Scan,
    Selection,
    open_scan,
    parse_dead_letter,
    plan_resend,
)
from minikafka.operations.dead_letters.originals import open_originals
from minikafka.records.record import Record
from minikafka_client import LATEST, ClientError, ConsumerRecord, TopicPartition

_STEP_S: Final = 2
_FOREIGN_RECORDS_MAX: Final = 1000
"""After this many records without dead-letter headers, a page ends early. Otherwise, opening the
list for an ordinary topic would read as much of it as time permits.
"""
_CHARACTERS: Final = 500
_TIMEOUT_S: Final = 15


class Source(NamedTuple):
    """A record to resend, where it belongs, and a note for the user if it is a dead letter's.

    `is_restored` is true if a broker's dead letter is known to yield the original's headers.
    """

    record: Record
    topic: str
    partition: int | None
    note: str = ""
    is_restored: bool = False


async def as_resent(session: Session, entry: Entry) -> Source:
    """Return a record as it is, or for a dead letter, the record that `resend` would send.

    Raises RequestError if that record is not available, because a tombstone would take its place.
    """
    topic, partition = entry.topic_partition
    letter = parse_dead_letter(ConsumerRecord(topic, partition, *entry.record))
    if (origin := letter.origin) is None:
        return Source(entry.record, topic, partition)
    restored, note = None, "The form shows the record that failed, without the dead-letter headers."
    if letter.is_from_broker:
        survey = Survey(await session.admin("records"), _TIMEOUT_S)
        async with session.reads, open_originals(survey, _client(session)) as originals:
            restored = await originals.restore(letter)
        note = "The original record is gone, so the form shows the broker's copy."
        if not letter.headers:
            note += " Any headers that the record had were not copied."
    if restored:
        letter, note = restored, f"The form shows the original record, read from {origin.topic}."
    elif not letter.has_content:
        raise RequestError("This dead letter has no copy of its original, which cannot be read.")
    is_restored = restored is not None or (letter.is_from_broker and bool(letter.headers))
    return Source(_failed_record(letter), origin.topic, origin.partition, note, is_restored)


async def listing(session: Session, arguments: Arguments) -> Json:
    """Return one page of the dead letters in a topic, ordered by partition and offset. The
    arguments `origin`, `group` and `cause` filter by original topic, consumer group and error.

    The handler stops reading after two seconds, even if the page is not full. To continue, pass the
    response's `next` field as the `cursor` argument. The field `others` is the number of records
    that were skipped because they do not name an original topic.
    """
    topic = (await session.topology()).topic(arguments.text("name"))
    partition, offset = next(iter(arguments.places("cursor")), (0, 0))
    ranges = [
        OffsetRange(number, offset if number == partition else 0, INT64_MAX)
        for number in topic.partitions
        if number >= partition
    ]
    if not ranges:
        raise RequestError(f"The topic {topic.name} has no partition {partition}.")
    wanted, now_s = _selection(arguments, ()), asyncio.get_running_loop().time
    rows: list[Json] = []
    keys: list[Record] = []
    others, following, until_s = 0, None, None
    # The criteria are applied here, because the scan would not return until it has a match.
    async with (
        _scan(session, topic.name, Selection(ranges=ranges)) as scan,
        aclosing(scan.letters()) as letters,
    ):
        async for letter in letters:
            until_s = until_s or now_s() + _STEP_S
            if len(rows) == ROWS_PER_PAGE or others == _FOREIGN_RECORDS_MAX or now_s() > until_s:
                following = letter.position
                break
            if letter.origin is None:
                others += 1
            elif wanted.matches(letter):
                rows.append(_row(letter))
                keys.append(_failed_record(letter)._replace(value=None))
    # Schemas are looked up last, so that a slow registry does not end the page early.
    decoder = RegistryDecoder(topic.name, session.codecs)
    await decoder.prepare(keys)
    for row, keyed in zip(rows, keys, strict=True):
        row["key"] = show(decoder.part(keyed, "key"), keyed.key, _CHARACTERS, "")
    return {
        "rows": rows,
        "next": following,
        "others": others,
        "topicId": str(topic.topic_id),
        "missing": describe_gaps(scan.survey.gaps),
    }


async def plan(session: Session, arguments: Arguments) -> Json:
    """Preview `resend`: count the dead letters that it would send to each topic, without sending
    any. The field `readsFrom` lists the topics from which it would read original records.
    `schemaProblem` and `compactionWarning` say why `resend` would refuse the dead letters (see
    `SchemaCheck` and `guard_compacted`).

    This handler takes the same arguments as `resend`, except for `before` and `confirmed`. Unless
    `places` lists individual dead letters, the response's `before` field holds the current end
    offsets of the dead-letter topic, which the caller then passes to `resend`.
    """
    topic, before = (await session.topology()).topic(arguments.text("name")), {}
    survey = await session.survey()
    if not arguments.has("places"):
        partitions = [TopicPartition(topic.name, number) for number in topic.partitions]
        ends = await offsets_at(survey, partitions, LATEST)
        before = {each.partition: found.offset for each, found in ends.items()}
        if not before:
            raise RequestError(" ".join(describe_gaps(survey.gaps)))
    check = SchemaCheck(session, arguments)
    async with _scan(session, topic.name, _chosen(arguments, before)) as scan:
        planned = await _plan(session, scan, arguments, check, allows_compacted=True)
    return {
        "compactionWarning": planned.compaction_warning,
        "schemaProblem": check.problem,
        "schemaWarning": check.warning,
        "topics": planned.counts.most_common(),
        "readsFrom": sorted(planned.sources),
        "total": planned.counts.total(),
        "duplicates": planned.duplicates,
        "withoutOrigin": planned.without_origin,
        "withoutContent": planned.without_content,
        "withoutOriginal": planned.without_original,
        "withoutHeaders": planned.without_headers,
        "undeliverable": planned.undeliverable,
        "before": places_text(before),
        "missing": describe_gaps([*survey.gaps, *scan.survey.gaps]),
    }


async def resend(session: Session, arguments: Arguments) -> Json:
    """Resend dead letters to their original topics, or to the topic named by the `to` argument.

    The `places` argument lists the dead letters as `partition:offset` pairs. If it is absent, the
    handler sends all dead letters that match the arguments `origin`, `group` and `cause` and that
    precede the offsets in `before`. Those offsets come from the preview (`plan`), so dead letters
    that arrived after the preview are not sent. The optional argument `confirmed` lists the topics
    that the preview has shown, separated by commas. Nothing is sent if another topic is involved.
    A compacted target needs the argument `allowCompacted`.

    If sending fails, the handler still returns a normal response, with the error in its `failure`
    field. The user needs to see how many records were sent, because repeating the request would
    send them again.
    """
    topic, selection = arguments.text("name"), _chosen(arguments, dict(arguments.places("before")))
    check = SchemaCheck(session, arguments)
    failure, is_allowed = None, arguments.is_true("allowCompacted")
    async with _scan(session, topic, selection) as scan:
        planned = await _plan(session, scan, arguments, check, allows_compacted=is_allowed)
        check.require_no_problem()
        client = _client(session) | {"delivery_timeout_ms": 1000 * _TIMEOUT_S}
        resender = Resender(scan, planned, client)
        try:
            await resender.resend()
        except ClientError as error:
            failure = str(error)
    return {
        "topics": resender.resent.most_common(),
        "total": resender.resent.total(),
        "rejected": resender.failed,
        "failure": failure,
        "lastPosition": resender.last_position,
        "missing": describe_gaps(scan.survey.gaps),
    }


def _selection(arguments: Arguments, ranges: Sequence[OffsetRange]) -> Selection:
    origin, group, cause = (arguments.text(n, "") or None for n in ("origin", "group", "cause"))
    return Selection(ranges=ranges, origin_topic=origin, group=group, cause=cause)


def _chosen(arguments: Arguments, before: dict[int, int]) -> Selection:
    if places := arguments.places("places"):
        ranges = [OffsetRange(number, at, at) for number, at in places]
        return Selection(ranges=ranges, required=frozenset(places))
    if not before:
        raise RequestError("Either the argument “places” or the argument “before” is required.")
    return _selection(arguments, [OffsetRange(n, 0, end - 1) for n, end in before.items()])


async def _plan(
    session: Session,
    scan: Scan,
    arguments: Arguments,
    check: SchemaCheck,
    *,
    allows_compacted: bool,
) -> ResendPlan:
    await require_same_topic(session, arguments)
    to_topic = arguments.text("to", "").strip() or None
    if to_topic == arguments.text("name"):
        raise RequestError("The target must be a topic other than the dead-letter topic.")
    confirmed = set(arguments.text("confirmed").split(",")) if arguments.has("confirmed") else None

    async def add(letter: DeadLetter, topic: str) -> None:
        await check.add(topic, _failed_record(letter), f"the dead letter {letter.position}")

    return await plan_resend(scan, to_topic, confirmed, add, allows_compacted=allows_compacted)


@asynccontextmanager
async def _scan(session: Session, topic: str, selection: Selection) -> AsyncIterator[Scan]:
    survey = Survey(await session.admin("records"), _TIMEOUT_S)
    async with session.reads, open_scan(survey, topic, selection, _client(session)) as scan:
        yield scan


def _client(session: Session) -> dict[str, Any]:
    options = {"bootstrap": session.options.bootstrap, **session.connection()}
    del options["allow_auto_create_topics"]  # The scan and the resender turn it off themselves.
    return options


def _failed_record(letter: DeadLetter) -> Record:
    return Record(-1, -1, letter.key, letter.record.value, letter.headers)


def _cut(text: str | None) -> str | None:
    return f"{text[:_CHARACTERS]}…" if text and len(text) > _CHARACTERS else text


def _row(letter: DeadLetter) -> Json:
    record, origin = letter.record, letter.origin
    assert origin is not None, "a listed dead letter must name its original record"
    return {
        "partition": record.partition,
        "offset": long(record.offset),
        "timestamp": long(record.timestamp_ms),
        "origin": {
            "name": origin.topic,
            "partition": origin.partition,
            "offset": long(origin.offset),
        },
        "group": _cut(letter.group),
        "attempts": long(letter.attempts),
        "hasContent": letter.has_content,
        "cause": _cut(letter.cause),
    }
