"""Collects the configs and ACLs that decide whether brokers can write dead letters."""

import asyncio
from collections.abc import Iterable, Mapping, Sequence
from functools import partial
from typing import Final

from minikafka.doctor.judging.broker_permissions import AUTHORIZER, EXEMPTION_KEYS
from minikafka.doctor.judging.dead_letters import (
    BROKER_KEYS,
    GROUP_KEYS,
    TOPIC_KEYS,
    TOPIC_NAME,
    DeadLetterSetup,
)
from minikafka.doctor.observations import ClusterState
from minikafka.operations import Survey
from minikafka.protocol.acls import CLUSTER_NAME
from minikafka_client import (
    Acl,
    AclFilter,
    AclResourceType,
    BrokerError,
    ConfigEntry,
    ErrorCode,
    GroupListing,
    PatternType,
    ResourceType,
)

_GROUPS_MAX: Final = 200
_ACLS: Final = "the ACLs of dead-letter topics"
_MISSING: Final = (ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, ErrorCode.INVALID_TOPIC_EXCEPTION)


async def observe_dead_letters(
    survey: Survey, groups: Sequence[GroupListing], state: ClusterState
) -> DeadLetterSetup:
    """Fetch the configs and ACLs that determine whether dead letters can be written.

    Only the groups that have a dead-letter topic are included, together with those topics. Anything
    that cannot be fetched is recorded as a failure in `survey`.
    """
    names = await _group_ids(survey, groups)
    if len(names) > _GROUPS_MAX:
        survey.record_gap("dead-letter topics", f"only {_GROUPS_MAX} groups were checked")
    of_groups = await _configs(survey, ResourceType.GROUP, names[:_GROUPS_MAX], GROUP_KEYS)
    of_groups = {name: each for name, each in of_groups.items() if each.get(TOPIC_NAME)}
    if not of_groups:
        return DeadLetterSetup({}, {}, frozenset(), {}, (), {})
    topics = {each[TOPIC_NAME] for each in of_groups.values()}
    existing, unlisted = topics & state.health.topics.keys(), topics - state.health.topics.keys()
    of_topics, missing, of_brokers = await asyncio.gather(
        _configs(survey, ResourceType.TOPIC, sorted(existing), TOPIC_KEYS),
        _missing(survey, sorted(unlisted)),
        survey.each_broker(
            state.broker_configs,
            lambda node_id, ms: survey.admin.describe_configs(
                ResourceType.BROKER, node_id, keys=BROKER_KEYS, timeout_ms=ms
            ),
        ),
    )
    brokers = {node_id: _values(each) for node_id, each in of_brokers.items()}
    setup = DeadLetterSetup(of_groups, of_topics, missing, brokers, (), {})
    if not any(each.get(AUTHORIZER) for each in brokers.values()):
        return setup
    # Apache Kafka treats the authorizer's settings as secrets.
    hidden = {key for id_, each in of_brokers.items() for key in each.keys() - brokers[id_].keys()}
    if exemptions := sorted(hidden.intersection(EXEMPTION_KEYS)):
        survey.record_gap(_ACLS, f"the brokers hide the value of {' and '.join(exemptions)}")
        return setup
    return await _with_acls(survey, setup, sorted(topics))


async def _with_acls(survey: Survey, setup: DeadLetterSetup, topics: list[str]) -> DeadLetterSetup:
    async def describe(kind: AclResourceType, name: str, timeout_ms: float) -> list[Acl]:
        applying = AclFilter(kind, name, pattern_type=PatternType.MATCH)
        return await survey.admin.describe_acls(applying, timeout_ms=timeout_ms)

    of_cluster = await survey.try_request(
        _ACLS, partial(describe, AclResourceType.CLUSTER, CLUSTER_NAME)
    )
    if of_cluster is None:
        return setup
    of_topics = await survey.each(topics, lambda _: _ACLS, partial(describe, AclResourceType.TOPIC))
    return setup._replace(cluster_acls=of_cluster, topic_acls=of_topics)


async def _group_ids(survey: Survey, groups: Sequence[GroupListing]) -> list[str]:
    """Return the share groups, followed by the groups that have configs but do not exist yet."""
    # Older brokers and clients without permission for the cluster cannot list config resources.
    configured = await survey.for_optional_data().try_request(
        "configs", lambda ms: survey.admin.list_config_resources(ResourceType.GROUP, timeout_ms=ms)
    )
    existing = {each.group_id for each in groups}
    sharing = [each.group_id for each in groups if each.group_type == "share"]
    return sharing + [name for _, name in configured or () if name not in existing]


async def _missing(survey: Survey, names: Sequence[str]) -> frozenset[str]:
    """Return the topics in `names` that the brokers report as nonexistent.

    All of `names` are absent from the cluster's topic list, but ACLs may merely hide some of them.
    """
    if not names:
        return frozenset()
    described = await survey.try_request(
        "dead-letter topics", lambda ms: survey.admin.describe_topics(names, timeout_ms=ms)
    )
    errors = {k: v for k, v in (described or {}).items() if isinstance(v, BrokerError)}
    for name, error in errors.items():
        if error.code not in _MISSING:
            survey.record_gap(f"dead-letter topic {name}", error)
    return frozenset(name for name, error in errors.items() if error.code in _MISSING)


async def _configs(
    survey: Survey, kind: ResourceType, names: Iterable[str], keys: Sequence[str]
) -> dict[str, dict[str, str]]:
    found = await survey.each(
        names,
        "configs of {}".format,
        lambda name, ms: survey.admin.describe_configs(kind, name, keys=keys, timeout_ms=ms),
    )
    return {name: _values(each) for name, each in found.items()}


def _values(configs: Mapping[str, ConfigEntry]) -> dict[str, str]:
    return {key: entry.value for key, entry in configs.items() if entry.value is not None}
