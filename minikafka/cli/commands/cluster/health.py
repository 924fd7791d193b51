"""Implements `minikafka cluster health`.

The command exits with status 0 only if every check could be run and none found a problem. Topics
that its user may not describe do not affect the status.
"""

from argparse import Namespace
from typing import Any

from minikafka.cli.exits import ToolError
from minikafka.cli.terminal.output import print_json, print_message, print_table
from minikafka.operations import Health, Survey, cluster_health
from minikafka.operations.listings import HIDDEN_TOPICS, hides_topics
from minikafka.operations.topics import partition_name
from minikafka.text.wording import some_of
from minikafka_client import Timeout, TopicPartition


async def show_health(survey: Survey, options: Namespace) -> None:
    """Check the cluster's brokers, voters, log directories and partitions, and print the result of
    each check. Raises ToolError if the cluster is unhealthy.
    """
    hidden = [f"topics: {HIDDEN_TOPICS}"] if await hides_topics(survey) else []
    health = await cluster_health(survey)
    is_healthy = health.is_healthy and not survey.gaps
    unknown = _unknown_checks(health, survey)
    checks = [
        (title, key, None if not found and key in unknown else found)
        for title, key, found in (*_faults(health), *_notes(health))
    ]
    overview = health.overview
    living = [
        broker.node_id
        for broker in overview.brokers
        if not broker.is_fenced and broker.node_id not in survey.silent_brokers
    ]
    partitions = sum(len(topic.partitions) for topic in health.topics.values())
    if options.json:
        print_json(
            {
                "healthy": is_healthy,
                "clusterId": overview.cluster_id,
                "controllerId": overview.controller_id,
                "brokers": living,
                "partitions": partitions,
                **{key: found for _, key, found in checks},
                "unseen": [*map(str, survey.gaps), *hidden],
            }
        )
    else:
        headline = (is_healthy, overview.controller_id, len(living), len(health.topics), partitions)
        print_table(("healthy", "controller", "brokers up", "topics", "partitions"), [headline])
        rows = [
            (title, None, "unknown")
            if found is None
            else (title, len(found), some_of(list(map(_name, found)), 10))
            for title, _, found in checks
        ]
        print_table(("check", "count", "affected"), rows)
    if hidden:
        print_message(f"Only a part of the cluster may have been checked: {HIDDEN_TOPICS}.")
    if not health.is_healthy:
        wrong = ", ".join(f"{title}: {len(found)}" for title, _, found in _faults(health) if found)
        raise ToolError(f"the cluster is not healthy ({wrong})")


_Check = tuple[str, str, list[Any]]
"""The result of one health check: its title, its JSON key, and the affected brokers or partitions.
"""


def _unknown_checks(health: Health, survey: Survey) -> set[str]:
    """Return the JSON keys of the health checks that may have overlooked a problem, because a
    request to the cluster failed or a broker did not respond.
    """
    errors = {gap.subject: gap.error for gap in survey.gaps}
    if isinstance(errors.get("quorum"), Timeout) or survey.silent_brokers:
        # The metadata shows a failure only after a controller has noticed and recorded it.
        unknown = {key for _, key, _ in (*_faults(health), *_notes(health))}
        return unknown if "quorum" in errors else unknown - {"reassigning"}
    directories = ("failedLogDirs", "fullLogDirs", "nearlyFullLogDirs")
    affected = {
        "quorum": ("laggingVoters", "reassigning"),
        "reassignments": ("reassigning",),
        "broker": (*directories, "damagedReplicas", "failedReplicas", "failedCompactions"),
        "configs of ": ("underMinIsr",),
    }
    return {
        key
        for prefix, keys in affected.items()
        if any(subject.startswith(prefix) for subject in errors)
        for key in keys
    }


def _faults(health: Health) -> list[_Check]:
    faulty = {(id_, partition_name(p)): each for (id_, p), each in health.faulty_replicas.items()}
    damaged = sorted(key for key, each in faulty.items() if each.repair_state)
    failed = [(id_, partition_name(p)) for p, ids in health.failed_replicas.items() for id_ in ids]
    return [
        ("brokers down", "fencedBrokers", health.fenced_brokers),
        ("lagging voters", "laggingVoters", health.lagging_voters),
        ("failed log directories", "failedLogDirs", health.failed_log_dirs),
        ("full log directories", "fullLogDirs", list(health.full_log_dirs)),
        ("damaged replicas", "damagedReplicas", damaged),
        ("failed replicas", "failedReplicas", sorted(failed)),
        ("failed compactions", "failedCompactions", sorted(faulty.keys() - damaged)),
        ("without a leader", "offline", health.offline),
        ("under min ISR", "underMinIsr", health.under_min_isr),
        ("under-replicated", "underReplicated", health.under_replicated),
    ]


def _notes(health: Health) -> list[_Check]:
    return [
        ("low on disk space", "nearlyFullLogDirs", list(health.nearly_full_log_dirs)),
        ("being reassigned", "reassigning", health.reassigning),
        ("not on preferred leader", "notPreferred", health.not_preferred),
    ]


def _name(found: TopicPartition | tuple[int, str] | int) -> str:
    if isinstance(found, TopicPartition):
        return partition_name(found)
    return str(found) if isinstance(found, int) else f"{found[1]} on broker {found[0]}"
