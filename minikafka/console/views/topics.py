"""Request handlers that list topics and show one topic's partitions, consumer groups and
configs.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from typing import Final, NamedTuple

from minikafka.console.asking import Arguments, Json, long
from minikafka.console.views.groups import listing_question
from minikafka.console.watching.history import Rate
from minikafka.console.watching.logs import describe_partitions, sizes_question
from minikafka.console.watching.readings import Question
from minikafka.console.watching.topology import Topology, is_under_replicated
from minikafka.console.watching.visit import Visit, sentences
from minikafka.operations import Survey
from minikafka.operations.group_kinds import SHARE
from minikafka_client import (
    ConfigEntry,
    ConfigSource,
    GroupListing,
    ResourceType,
    TopicDescription,
    TopicPartition,
)

_PARTITIONS_PER_PAGE: Final = 12
_READERS_SHOWN: Final = 12
_GROUPS_A_REQUEST: Final = 200
_GROUPS_A_SECOND: Final = 25
_SOURCES: Final = {
    ConfigSource.DYNAMIC_TOPIC_CONFIG: "this topic",
    ConfigSource.DYNAMIC_BROKER_CONFIG: "set for the broker",
    ConfigSource.DYNAMIC_DEFAULT_BROKER_CONFIG: "set for all brokers",
    ConfigSource.STATIC_BROKER_CONFIG: "the broker's file",
    ConfigSource.DEFAULT_CONFIG: "default",
}

_Offsets = dict[str, dict[TopicPartition, int]]


class _Readership(NamedTuple):
    """For each topic, the first few groups with offsets in that topic and the total number of
    groups.
    """

    first: dict[str, list[GroupListing]]
    counts: Counter[str]
    group_count: int
    missing: list[str]


def _listed(topology: Topology, arguments: Arguments) -> tuple[Sequence[TopicDescription], Json]:
    shown = [
        topic
        for name, topic in topology.topics.items()
        if arguments.matches(name) and (arguments.has("internal") or not topic.is_internal)
    ]
    return arguments.page_of(shown)


async def listing(visit: Visit, arguments: Arguments) -> Json:
    """Return one page of the list of topics."""
    topics, place = _listed(await visit.topology(), arguments)
    rows = [
        {
            "name": topic.name,
            "partitions": len(topic.partitions),
            "replicas": max((len(each.replicas) for each in topic.partitions.values()), default=0),
            "underReplicated": sum(map(is_under_replicated, topic.partitions.values())),
            "offline": sum(each.leader < 0 for each in topic.partitions.values()),
        }
        for topic in topics
    ]
    return {"rows": rows, **place}


async def sizes(visit: Visit, arguments: Arguments) -> list[tuple[str, str | None]]:
    """Return (name, size) pairs for the topic `name`, or for the topics on one page of the list."""
    known = (await visit.readings.get(sizes_question(visit))).of_topics
    if arguments.has("name"):
        names = [arguments.text("name")]
    else:
        names = [topic.name for topic in _listed(await visit.topology(), arguments)[0]]
    return [(name, long(known.get(name))) for name in names]


def _shown(topic: TopicDescription, arguments: Arguments) -> tuple[list[TopicPartition], Json]:
    numbers, place = arguments.page_of(sorted(topic.partitions), _PARTITIONS_PER_PAGE)
    return [TopicPartition(topic.name, number) for number in numbers], place


async def partitions(visit: Visit, arguments: Arguments) -> Json:
    """Return the current state of one page of a topic's partitions.

    The offsets of the topic's groups are included only if they are available quickly.
    """
    topology, name = await visit.topology(), arguments.text("name")
    places, place = _shown(topology.topic(name), arguments)
    known = visit.readings.peek(sizes_question(visit))
    settings = visit.readings.peek(_configs_question(visit, name)) or {}
    # Read the group offsets before the partition offsets. Otherwise a group could appear to be past
    # the high watermark.
    readers = await visit.readings.glance(_readers_question(visit, places))
    rows = await describe_partitions(visit, topology, places, known)
    rate = visit.history.topics.get((name, place["page"]), Rate)
    ends = zip(places, (row["highWatermark"] for row in rows), strict=True)
    rate.add(visit.now_ms(), {each: int(end) for each, end in ends if end is not None})
    minimum = settings.get("min.insync.replicas")
    return {
        "rows": rows,
        **place,
        "readers": readers,
        "minInSync": int(minimum.value) if minimum and minimum.value else None,
        "records": list(rate.series.points),
        "timeline": visit.history.timeline.shown(name),
    }


def _readers_question(visit: Visit, places: list[TopicPartition]) -> Question[Json]:
    """Return the cached query for the offsets that a topic's first few groups have in the
    partitions.
    """

    async def ask() -> Json:
        readership = await visit.readings.get(_readership_question(visit))
        survey, groups = await visit.survey(), readership.first.get(places[0].topic, [])
        offsets: _Offsets = {each.group_id: {} for each in groups}
        offsets |= await _offsets_of(survey, groups)
        return {
            "groups": [
                {"group": name, "offsets": {p.partition: long(own[p]) for p in places if p in own}}
                for name, own in offsets.items()
            ],
            "total": readership.counts[places[0].topic],
            "missing": readership.missing or sentences(survey.gaps),
        }

    return Question(("positions", *places), ask, lambda _: 0.4)


def _readership_question(visit: Visit) -> Question[_Readership]:
    """Return the cached query that finds the groups that consume each topic.

    Kafka has no request for this, so the query fetches the offsets of all groups.
    """

    async def ask() -> _Readership:
        groups, missing = await visit.readings.get(listing_question(visit))
        survey = await visit.survey()
        first: dict[str, list[GroupListing]] = {}
        counts: Counter[str] = Counter()
        for start in range(0, len(groups), _GROUPS_A_REQUEST):
            some = groups[start : start + _GROUPS_A_REQUEST]
            offsets = await _offsets_of(survey, some)
            for group in some:
                for topic in {place.topic for place in offsets.get(group.group_id, ())}:
                    counts[topic] += 1
                    if counts[topic] <= _READERS_SHOWN:
                        first.setdefault(topic, []).append(group)
        return _Readership(first, counts, len(groups), missing or sentences(survey.gaps))

    return Question("readers", ask, lambda found: max(3, found.group_count / _GROUPS_A_SECOND))


async def _offsets_of(survey: Survey, groups: Sequence[GroupListing]) -> _Offsets:
    """Return the offsets of each group. For a share group, these are its start offsets."""
    admin = survey.admin
    queues = [each.group_id for each in groups if each.group_type == SHARE]
    others = [each.group_id for each in groups if each.group_type != SHARE]
    found = await survey.ask(
        "groups", lambda ms: admin.list_offsets_of_groups(others, timeout_ms=ms)
    )
    shared = await survey.each(
        queues,
        "group {}".format,
        lambda id_, ms: admin.list_share_group_offsets(id_, timeout_ms=ms),
    )
    return (found or {}) | {
        group: {p: each.start_offset for p, each in own.items() if each.start_offset is not None}
        for group, own in shared.items()
    }


def _configs_question(visit: Visit, name: str) -> Question[dict[str, ConfigEntry]]:
    async def ask() -> dict[str, ConfigEntry]:
        return await (await visit.admin()).describe_configs(ResourceType.TOPIC, name)

    return Question(("configs", name), ask, lambda _: 4)


async def configs(visit: Visit, arguments: Arguments) -> list[Json]:
    """Return a topic's configs, with topic-level overrides first.

    `fallback` is the value that a config would have without the override.
    """
    name = arguments.text("name")
    (await visit.topology()).topic(name)
    entries = await visit.readings.get(_configs_question(visit, name))
    own = ConfigSource.DYNAMIC_TOPIC_CONFIG
    return [
        {
            "name": each.name,
            "value": each.value,
            "source": _SOURCES.get(each.source, "unknown"),
            "isOwn": each.source is own,
            "fallback": next((f"{value} ({key})" for key, value, _ in each.synonyms[1:]), None),
            "documentation": each.documentation,
        }
        for each in sorted(entries.values(), key=lambda each: (each.source is not own, each.name))
    ]
