"""Request handlers that list topics and show one topic's partitions, consumer groups and
configs.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from typing import Final, NamedTuple

from minikafka.console.arguments import Arguments, Json, long
from minikafka.console.views.groups import listing_query
from minikafka.console.watching.history import Rate
from minikafka.console.watching.logs import describe_partitions, sizes_query
from minikafka.console.watching.query_cache import Query
from minikafka.console.watching.session import Session, describe_gaps
from minikafka.console.watching.topology import Topology, is_under_replicated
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
    """Records which groups consume each topic.

    For each topic, `first` holds the first few groups that have offsets in the topic, and `counts`
    holds the total number of such groups.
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


async def listing(session: Session, arguments: Arguments) -> Json:
    """Return one page of the list of topics."""
    topics, paging = _listed(await session.topology(), arguments)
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
    return {"rows": rows, **paging}


async def sizes(session: Session, arguments: Arguments) -> list[tuple[str, str | None]]:
    """Return the name and the size in bytes of the topic given by the `name` argument. Without that
    argument, return them for each topic on the requested page of the topic list.
    """
    known = (await session.cache.get(sizes_query(session))).of_topics
    if arguments.has("name"):
        names = [arguments.text("name")]
    else:
        names = [topic.name for topic in _listed(await session.topology(), arguments)[0]]
    return [(name, long(known.get(name))) for name in names]


def _shown(topic: TopicDescription, arguments: Arguments) -> tuple[list[TopicPartition], Json]:
    numbers, paging = arguments.page_of(sorted(topic.partitions), _PARTITIONS_PER_PAGE)
    return [TopicPartition(topic.name, number) for number in numbers], paging


async def partitions(session: Session, arguments: Arguments) -> Json:
    """Return the current state of the partitions on one page of a topic's partition list.

    The offsets of the groups that consume the topic are included only if they can be fetched
    quickly.
    """
    topology, name = await session.topology(), arguments.text("name")
    topic_partitions, paging = _shown(topology.topic(name), arguments)
    known = session.cache.peek(sizes_query(session))
    settings = session.cache.peek(_configs_query(session, name)) or {}
    # Read the group offsets before the partition offsets. Otherwise a group could appear to be past
    # the high watermark.
    readers = await session.cache.get_briefly(_readers_query(session, topic_partitions))
    rows = await describe_partitions(session, topology, topic_partitions, known)
    rate = session.history.topics.get((name, paging["page"]), Rate)
    ends = zip(topic_partitions, (row["highWatermark"] for row in rows), strict=True)
    rate.add(session.now_ms(), {each: None if end is None else int(end) for each, end in ends})
    minimum = settings.get("min.insync.replicas")
    return {
        "rows": rows,
        **paging,
        "readers": readers,
        "minInSync": int(minimum.value) if minimum and minimum.value else None,
        "records": list(rate.series.points),
        "timeline": session.history.timeline.shown(name),
    }


def _readers_query(session: Session, topic_partitions: list[TopicPartition]) -> Query[Json]:
    """Return a cacheable query for groups' offsets in the given partitions of one topic. The query
    covers only the first few groups that consume the topic.
    """

    async def ask() -> Json:
        readership = await session.cache.get(_readership_query(session))
        survey, groups = await session.survey(), readership.first.get(topic_partitions[0].topic, [])
        offsets: _Offsets = {each.group_id: {} for each in groups}
        offsets |= await _offsets_of(survey, groups)
        return {
            "groups": [
                {
                    "group": name,
                    "offsets": {p.partition: long(own[p]) for p in topic_partitions if p in own},
                }
                for name, own in offsets.items()
            ],
            "total": readership.counts[topic_partitions[0].topic],
            "missing": readership.missing or describe_gaps(survey.gaps),
        }

    return Query(("positions", *topic_partitions), ask, lambda _: 0.4)


def _readership_query(session: Session) -> Query[_Readership]:
    """Return a cacheable query that finds the groups that consume each topic.

    Kafka has no request for this, so the query fetches the offsets of all groups.
    """

    async def ask() -> _Readership:
        groups, missing = await session.cache.get(listing_query(session))
        survey = await session.survey()
        first: dict[str, list[GroupListing]] = {}
        counts: Counter[str] = Counter()
        for start in range(0, len(groups), _GROUPS_A_REQUEST):
            some = groups[start : start + _GROUPS_A_REQUEST]
            offsets = await _offsets_of(survey, some)
            for group in some:
                for topic in {each.topic for each in offsets.get(group.group_id, ())}:
                    counts[topic] += 1
                    if counts[topic] <= _READERS_SHOWN:
                        first.setdefault(topic, []).append(group)
        return _Readership(first, counts, len(groups), missing or describe_gaps(survey.gaps))

    return Query("readers", ask, lambda found: max(3, found.group_count / _GROUPS_A_SECOND))


async def _offsets_of(survey: Survey, groups: Sequence[GroupListing]) -> _Offsets:
    """Return the offsets of each group. For a share group, these are its start offsets."""
    admin = survey.admin
    queues = [each.group_id for each in groups if each.group_type == SHARE]
    others = [each.group_id for each in groups if each.group_type != SHARE]
    found = await survey.try_request(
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


def _configs_query(session: Session, name: str) -> Query[dict[str, ConfigEntry]]:
    async def ask() -> dict[str, ConfigEntry]:
        return await (await session.admin()).describe_configs(ResourceType.TOPIC, name)

    return Query(("configs", name), ask, lambda _: 4)


async def configs(session: Session, arguments: Arguments) -> list[Json]:
    """Return a topic's configs, with topic-level overrides first.

    `fallback` is the value that a config would have without the override.
    """
    name = arguments.text("name")
    (await session.topology()).topic(name)
    entries = await session.cache.get(_configs_query(session, name))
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
