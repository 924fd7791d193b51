"""Request handlers that show one topic's partitions, consumer groups and configs."""

from collections import Counter
from collections.abc import Sequence
from itertools import batched
from typing import Final, NamedTuple

from minikafka.console.arguments import Arguments, Json, long
from minikafka.console.views.configs import config_rows
from minikafka.console.views.group_list import listing_query
from minikafka.console.watching.history import Rate
from minikafka.console.watching.logs import describe_partitions, replica_offsets, sizes_query
from minikafka.console.watching.query_cache import Query
from minikafka.console.watching.session import Session, describe_gaps, known_total
from minikafka.operations import Survey
from minikafka.operations.group_kinds import SHARE
from minikafka_client import (
    ConfigEntry,
    ConfigSource,
    GroupListing,
    LogMark,
    ResourceType,
    TopicDescription,
    TopicPartition,
)

_PARTITIONS_PER_PAGE: Final = 12
_READERS_SHOWN: Final = 12
_GROUPS_A_REQUEST: Final = 200
_GROUPS_A_SECOND: Final = 25
_OFFSETS_A_SECOND: Final = 1500

_Offsets = dict[str, dict[TopicPartition, int]]


class _Readership(NamedTuple):
    """Records which groups consume each topic.

    For each topic, `first` holds the first few groups that have offsets in the topic, and `counts`
    holds the total number of such groups. `ttl_s` is the time for which to cache this.
    """

    first: dict[str, list[GroupListing]]
    counts: Counter[str]
    ttl_s: float
    missing: list[str]


class _Readers(NamedTuple):
    """The groups that a topic's page shows, and the time for which to cache them."""

    shown: Json
    ttl_s: float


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
    settings = session.cache.peek(configs_query(session, name)) or {}
    # Read the group offsets before the partition offsets. Otherwise a group could appear to be past
    # the high watermark.
    readers = await session.cache.get_briefly(_readers_query(session, topic_partitions))
    rows = await describe_partitions(session, topology, topic_partitions, known)
    rate = session.history.topics.get((name, paging["page"]), Rate)
    sampling = session.cache.follow(_rate_query(session, topic_partitions, rate))
    session.cache.peek(sampling)  # This starts a sample if one is due, which is added to `rate`.
    minimum = settings.get("min.insync.replicas")
    return {
        "rows": rows,
        **paging,
        "readers": readers and readers.shown,
        "minInSync": int(minimum.value) if minimum and minimum.value else None,
        "records": list(rate.series.points),
        "timeline": session.history.timeline.shown(name),
    }


def _rate_query(
    session: Session, topic_partitions: list[TopicPartition], rate: Rate[TopicPartition]
) -> Query[None]:
    """Return a cacheable query that samples the partitions' high watermarks and adds them to
    `rate`, which supplies the chart of records written per second.
    """

    async def ask() -> None:
        topology = await session.topology()
        existing = [each for each in topic_partitions if each in topology.partitions]
        found = await replica_offsets(session, topology, existing, LogMark.HIGH_WATERMARK)
        ends = {each: end for (_, each), end in found.items()}
        rate.add(session.now_ms(), {each: ends.get(each) for each in topic_partitions})

    return Query(("rate", *topic_partitions), ask, lambda _: 0.5)


def _readers_query(session: Session, topic_partitions: list[TopicPartition]) -> Query[_Readers]:
    """Return a cacheable query for groups' offsets in the given partitions of one topic. The query
    covers only the first few groups that consume the topic.
    """

    async def ask() -> _Readers:
        readership = await session.cache.get(_readership_query(session))
        survey, groups = await session.survey(), readership.first.get(topic_partitions[0].topic, [])
        offsets: _Offsets = {each.group_id: {} for each in groups}
        offsets |= await _offsets_of(survey, groups)
        shown = {
            "groups": [
                {
                    "group": name,
                    "offsets": {p.partition: long(own[p]) for p in topic_partitions if p in own},
                }
                for name, own in offsets.items()
            ],
            "total": known_total(readership.counts[topic_partitions[0].topic], readership.missing),
            "missing": readership.missing or describe_gaps(survey.gaps),
        }
        return _Readers(shown, _ttl_s(offsets))

    return Query(("positions", *topic_partitions), ask, lambda found: max(0.4, found.ttl_s))


def _readership_query(session: Session) -> Query[_Readership]:
    """Return a cacheable query that finds the groups that consume each topic.

    Kafka has no request for this, so the query fetches the offsets of all groups.
    """

    async def ask() -> _Readership:
        groups, missing = await session.cache.get(listing_query(session))
        survey = await session.survey()
        first: dict[str, list[GroupListing]] = {}
        counts: Counter[str] = Counter()
        ttl_s = len(groups) / _GROUPS_A_SECOND
        for some in batched(groups, _GROUPS_A_REQUEST, strict=False):
            offsets = await _offsets_of(survey, some)
            ttl_s += _ttl_s(offsets)
            for group in some:
                for topic in {each.topic for each in offsets.get(group.group_id, ())}:
                    counts[topic] += 1
                    if counts[topic] <= _READERS_SHOWN:
                        first.setdefault(topic, []).append(group)
        return _Readership(first, counts, ttl_s, missing or describe_gaps(survey.gaps))

    return Query("readers", ask, lambda found: max(3, found.ttl_s))


def _ttl_s(offsets: _Offsets) -> float:
    """Return the number of seconds for which to cache a result that needed these offsets."""
    return sum(map(len, offsets.values())) / _OFFSETS_A_SECOND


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


def configs_query(session: Session, name: str) -> Query[dict[str, ConfigEntry]]:
    async def ask() -> dict[str, ConfigEntry]:
        return await (await session.admin()).describe_configs(ResourceType.TOPIC, name)

    return Query(("configs", name), ask, lambda _: 4)


async def configs(session: Session, arguments: Arguments) -> list[Json]:
    """Return a topic's configs, with topic-level overrides first."""
    name = arguments.text("name")
    (await session.topology()).topic(name)
    entries = await session.cache.get(configs_query(session, name))
    return config_rows(entries, ConfigSource.DYNAMIC_TOPIC_CONFIG)
