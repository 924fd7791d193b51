"""Deletes topics and records, and defines which topics are protected from such changes."""

from collections.abc import Iterable, Mapping
from functools import partial
from typing import Final

from minikafka.operations.changes import Outcome, try_steps
from minikafka.operations.errors import ProtectedTopicError
from minikafka.operations.survey import Survey
from minikafka.operations.topics import leaders_of, log_ranges, partition_name
from minikafka.protocol.topic_names import INTERNAL_TOPICS, SCHEMAS_TOPIC
from minikafka_client import Admin, BrokerError, ConfigOperation, ErrorCode, TopicPartition

PROTECTED_TOPICS: Final = {
    **dict.fromkeys(
        INTERNAL_TOPICS, "the brokers store the state of groups or transactions in that topic"
    ),
    SCHEMAS_TOPIC: "the schema registry stores its schemas in that topic",
}
"""The topics that the tools protect, each with the reason.

Brokers allow such a topic to be deleted or given more partitions, but its state is then lost.
"""
ALL_RECORDS: Final = -1
"""The special offset that deletes all records of a partition."""
_DELETION_MAY_BE_UNDONE: Final = (
    "the leader has deleted the records, but an absent broker still has them, and would serve them "
    "again if it became the leader; repeat the deletion when that broker is back"
)


def ordinary_topic(name: str, action: str) -> str:
    """Return `name`, or raise ProtectedTopicError. `action` is the verb for the error message."""
    if name in PROTECTED_TOPICS:
        raise ProtectedTopicError(f"{action} {name}, because {PROTECTED_TOPICS[name]}")
    return name


def may_end_compaction(changes: Mapping[str, object]) -> bool:
    """Return whether config changes may let retention delete the records of a compacted topic."""
    policy = changes.get("cleanup.policy", "compact")
    return policy not in ("compact", (ConfigOperation.SET, "compact"))


async def delete_topics(admin: Admin, names: Iterable[str], *, if_exists: bool) -> Outcome:
    """Delete topics. With `if_exists`, a missing topic counts neither as deleted nor as failed."""
    outcome = await try_steps({name: partial(admin.delete_topic, name) for name in names})
    for name, error in list(outcome.errors.items()) if if_exists else ():
        if isinstance(error, BrokerError) and error.code is ErrorCode.UNKNOWN_TOPIC_OR_PARTITION:
            del outcome.errors[name]
    return outcome


async def plan_record_deletion(
    survey: Survey, before: Mapping[TopicPartition, int]
) -> dict[TopicPartition, int]:
    """Return how many offsets `delete_records` would delete from each available partition.

    The count is 0 for an offset beyond the end of the log, because the broker rejects it.
    """
    counts = {}
    for each, log in (await log_ranges(survey, before)).items():
        offset = log.stop if before[each] == ALL_RECORDS else before[each]
        counts[each] = max(0, offset - log.start) if offset <= log.stop else 0
    return counts


async def delete_records(
    survey: Survey, before: Mapping[TopicPartition, int]
) -> dict[TopicPartition, int]:
    """Delete the records before the given offsets, and return the new log start offsets.

    A partition that fails is omitted and recorded as a failure in `survey`.
    """

    async def delete(each: TopicPartition, timeout_ms: float) -> int:
        try:
            starts = await survey.admin.delete_records({each: before[each]}, timeout_ms=timeout_ms)
        except BrokerError as error:
            if error.code is ErrorCode.BROKER_NOT_AVAILABLE:
                raise BrokerError(error.code, error.where, _DELETION_MAY_BE_UNDONE) from error
            raise
        return starts[each]

    leaders = await leaders_of(survey, before)
    return await survey.each(leaders, partition_name, delete, leaders.get)
