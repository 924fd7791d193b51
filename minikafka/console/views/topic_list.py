"""Request handlers that list topics with their record counts, sizes and retention."""

from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from typing import Any, Final, NamedTuple

from minikafka.console.arguments import Arguments, Json, long
from minikafka.console.watching.logs import leader_offsets, sizes_query
from minikafka.console.watching.query_cache import Query
from minikafka.console.watching.session import Session, describe_gaps
from minikafka.console.watching.topology import Topology
from minikafka_client import LogMark, ResourceType, TopicDescription, TopicPartition

_PARTITIONS_A_SECOND: Final = 150
_DESCRIBED_A_SECOND: Final = 10
_POLICY_KEYS: Final = ("cleanup.policy", "retention.ms", "retention.bytes")


class _Policy(NamedTuple):
    """The configs that determine how long a topic keeps records. A retention value of -1 means
    unlimited.
    """

    cleanup: str
    retention_ms: int
    retention_bytes: int

    @property
    def retention(self) -> tuple[float, ...]:
        """A sort key that orders topics from the shortest retention to the longest. Retention
        counts as infinite if it is unlimited or if the cleanup policy does not include `delete`.
        """
        limits = self[1:] if "delete" in self.cleanup else (-1, -1)
        return tuple(float("inf") if limit < 0 else limit for limit in limits)


_Counts = tuple[Mapping[str, int], list[str]]
_Policies = tuple[Mapping[str, _Policy], list[str]]


async def listing(session: Session, arguments: Arguments) -> Json:
    """Return one page of the list of topics, in the order that the `sort` argument selects.

    Record counts, sizes and cleanup policies need additional requests to the brokers, and are null
    while those requests are running. The response's `pending` field names the columns that are
    still loading. A null in any other column means that the value is unavailable.
    """
    topology = await session.topology()
    topics, paging = await _listed(session, topology, arguments)
    page, everything = tuple(each.name for each in topics), tuple(topology.topics)
    field, cache = arguments.sort_field, session.cache
    counted = await cache.get_briefly(
        _counts_query(session, topology, everything if field == "records" else page)
    )
    described = await cache.get_briefly(
        _policies_query(session, everything if field in ("policy", "retention") else page)
    )
    measured = await cache.get_briefly(sizes_query(session))
    (counts, uncounted), (policies, undescribed) = counted or ({}, []), described or ({}, [])
    sizes = measured.of_topics if measured else {}
    stalled = Counter(each.topic for each in topology.stalled)
    rows = [
        _row(topology, topic, policies.get(topic.name), stalled[topic.name])
        | {"records": long(counts.get(topic.name)), "bytes": long(sizes.get(topic.name))}
        for topic in topics
    ]
    awaited = {"records": counted, "policy": described, "bytes": measured}
    pending = [name for name, found in awaited.items() if found is None]
    return {"rows": rows, **paging, "pending": pending, "missing": uncounted or undescribed}


async def sizes(session: Session, arguments: Arguments) -> list[tuple[str, str | None]]:
    """Return the name and the size in bytes of the topic given by the `name` argument. Without that
    argument, return them for each topic on the requested page of the topic list.
    """
    known = (await session.cache.get(sizes_query(session))).of_topics
    if arguments.has("name"):
        names = [arguments.text("name")]
    else:
        topics, _ = await _listed(session, await session.topology(), arguments)
        names = [topic.name for topic in topics]
    return [(name, long(known.get(name))) for name in names]


async def _listed(
    session: Session, topology: Topology, arguments: Arguments
) -> tuple[Sequence[TopicDescription], Json]:
    """Return the topics on the requested page, and the paging information. If the list is sorted by
    a column such as the size, that column is first fetched for all topics.
    """
    figures: Mapping[str, Any] = {}
    everything, field = tuple(topology.topics), arguments.sort_field
    if field == "records":
        figures, _ = await session.cache.get(_counts_query(session, topology, everything))
    elif field == "bytes":
        figures = (await session.cache.get(sizes_query(session))).of_topics
    elif field in ("policy", "retention"):
        policies, _ = await session.cache.get(_policies_query(session, everything))
        figures = {n: p.cleanup if field == "policy" else p.retention for n, p in policies.items()}
    keys: dict[str, Callable[[TopicDescription], Any]] = {
        "name": lambda topic: topic.name.casefold(),
        "status": lambda topic: [-count for count in _problem_counts(topology, topic)],
        "partitions": lambda topic: len(topic.partitions),
        "replicas": partial(_replication_factor, topology),
    }
    keys |= dict.fromkeys(
        ("records", "bytes", "policy", "retention"), lambda topic: figures.get(topic.name)
    )
    shown = [
        topic
        for name, topic in topology.topics.items()
        if arguments.matches(name) and (arguments.has("internal") or not topic.is_internal)
    ]
    return arguments.page_of(arguments.in_order(shown, keys))


def _row(topology: Topology, topic: TopicDescription, policy: _Policy | None, stalled: int) -> Json:
    offline, under_replicated = _problem_counts(topology, topic)
    return {
        "name": topic.name,
        "partitions": len(topic.partitions),
        "replicas": _replication_factor(topology, topic),
        "underReplicated": under_replicated,
        "offline": offline,
        "stalled": stalled,
        "policy": policy and policy.cleanup,
        "retentionMs": policy and long(policy.retention_ms),
        "retentionBytes": policy and long(policy.retention_bytes),
    }


def _replication_factor(topology: Topology, topic: TopicDescription) -> int:
    partitions = (TopicPartition(topic.name, number) for number in topic.partitions)
    return max(map(topology.replication_factor, partitions), default=0)


def _problem_counts(topology: Topology, topic: TopicDescription) -> tuple[int, int]:
    """Return the number of partitions without a leader, and the number of under-replicated ones."""
    partitions = topic.partitions.values()
    return sum(each.leader < 0 for each in partitions), topology.under_replicated[topic.name]


def _counts_query(session: Session, topology: Topology, names: tuple[str, ...]) -> Query[_Counts]:
    """Return a cacheable query for the number of offsets in each topic. A topic is omitted if any
    of its partitions is unavailable, because the sum of the others would be misleading.
    """
    topics = [topology.topics[name] for name in names]

    async def ask() -> _Counts:
        survey = await session.survey("sizes")
        owned = {t.name: [TopicPartition(t.name, n) for n in t.partitions] for t in topics}
        partitions = [each for own in owned.values() for each in own]
        starts = await leader_offsets(survey, topology, partitions, LogMark.LOG_START)
        ends = await leader_offsets(survey, topology, [*starts], LogMark.HIGH_WATERMARK)
        counts = {
            name: sum(max(0, ends[each] - starts[each]) for each in own)
            for name, own in owned.items()
            if all(each in ends for each in own)
        }
        return counts, describe_gaps(survey.gaps)

    ttl_s = max(1, sum(len(each.partitions) for each in topics) / _PARTITIONS_A_SECOND)
    return Query(("record counts", names), ask, lambda _: ttl_s)


def _policies_query(session: Session, names: tuple[str, ...]) -> Query[_Policies]:
    async def ask() -> _Policies:
        survey = await session.survey()
        describe = partial(survey.admin.describe_configs, ResourceType.TOPIC, keys=_POLICY_KEYS)

        async def policy(name: str, timeout_ms: float) -> _Policy:
            configs = await describe(name, timeout_ms=timeout_ms)
            cleanup, *limits = (configs[k].value if k in configs else None for k in _POLICY_KEYS)
            return _Policy(cleanup or "", *(int(each or -1) for each in limits))

        found = await survey.each(names, "The configs of {}".format, policy)
        return found, describe_gaps(survey.gaps)

    return Query(("policies", names), ask, lambda _: max(4, len(names) / _DESCRIBED_A_SECOND))
