"""Decides whether a list of topics, groups or transactions is complete.

A broker silently omits the names that the client may not describe, and lists only the groups and
transactions that it coordinates at that moment. A name that is missing from an incomplete list may
therefore still exist.

A description is denied even if the name does not exist, so describing an unused name shows whether
the client may describe all names. That test does not detect a DENY on single names or prefixes.
"""

from collections.abc import Awaitable, Callable
from typing import Final

from minikafka.operations.survey import Survey
from minikafka.operations.topics import partition_name
from minikafka.protocol.topic_names import TRANSACTION_STATE_TOPIC
from minikafka_client import (
    AuthorizationError,
    BrokerError,
    ClientError,
    ErrorCode,
    TopicDescription,
    TopicPartition,
)

_UNUSED_NAME: Final = "-unused-name-to-test-permissions"
"""A name that only a wildcard ACL is likely to match."""
HIDDEN_TOPICS: Final = "the client is not authorized to describe all topics"


async def hides_topics(survey: Survey) -> bool:
    """Return whether the list of topics may be incomplete for lack of permission.

    Raises ClientError if no broker responds.
    """
    return isinstance(await _describe(survey, _UNUSED_NAME), AuthorizationError)


async def why_transactions_are_hidden(survey: Survey) -> str | None:
    """Return the permission whose lack may make a list of transactions incomplete, as a clause for
    a message, or None. Raises ClientError if the test fails.
    """
    topic = await _describe(survey, TRANSACTION_STATE_TOPIC)
    if isinstance(topic, AuthorizationError):
        return (
            f"the client is not authorized to describe {TRANSACTION_STATE_TOPIC}, which shows "
            "whether all coordinators are running"
        )
    if isinstance(topic, BrokerError):
        return None  # There are no transactions, and a description would create the topic.
    describe = survey.admin.describe_transaction
    try:
        await survey.request(lambda ms: describe(_UNUSED_NAME, timeout_ms=ms))
    except AuthorizationError:
        return "the client is not authorized to describe all transactional ids"
    except BrokerError as error:
        if error.code is not ErrorCode.TRANSACTIONAL_ID_NOT_FOUND:
            raise
    return None


async def list_from_coordinators[T](
    survey: Survey, topic: str, item_name: str, call: Callable[[int, float], Awaitable[list[T]]]
) -> list[T]:
    """List groups or transactions by running the request `call(broker_id, timeout_ms)` on every
    live broker and concatenating the results.

    `topic` is the internal topic that stores them, and `item_name` is a plural noun for messages,
    such as "groups". Failed requests are recorded in `survey`. So are the partitions of `topic`
    whose coordinator is down or is still moving after `survey.timeout_s`, provided that the client
    may describe the topic.
    """
    listed: dict[int, list[T]] = {}
    unlisted: dict[int, int] = {}

    async def is_settled() -> bool:
        nonlocal listed, unlisted
        listed, unlisted = await _list_once(survey, topic, call)
        # Another attempt helps only if a leader responds, but has yet to learn of its role.
        return not unlisted or not listed.keys() >= set(unlisted.values())

    try:
        await survey.until(is_settled)
    except ClientError as error:
        survey.record_gap(item_name, error)
    failed = {gap.subject for gap in survey.gaps}
    for number, leader in unlisted.items():
        if f"broker {leader}" not in failed:
            missing = f"the {item_name} stored in this partition are missing"
            survey.record_gap(
                partition_name(TopicPartition(topic, number)),
                f"no leader, so {missing}"
                if leader < 0
                else f"its leader is changing, so {missing}; try again in a moment",
            )
    return [each for of_broker in listed.values() for each in of_broker]


async def _list_once[T](
    survey: Survey, topic: str, call: Callable[[int, float], Awaitable[list[T]]]
) -> tuple[dict[int, list[T]], dict[int, int]]:
    """Return each broker's list, and the leader of each partition that no list covers.

    A list covers a partition if its broker, in its own view, led that partition before and after
    it responded, in the latest leader epoch that any broker knows.
    """
    admin = survey.admin
    cluster = await admin.describe_cluster(timeout_ms=survey.timeout_ms)
    described = await _describe(survey, topic)
    latest = {} if isinstance(described, BrokerError) else dict(described.partitions)
    covered: set[tuple[int, int]] = set()

    async def led_by(broker_id: int, timeout_ms: float) -> set[tuple[int, int]]:
        if isinstance(described, AuthorizationError):
            return set()
        view = await admin.describe_topics_at(broker_id, [topic], timeout_ms=timeout_ms)
        states = view[topic].partitions if view else {}
        for number, state in states.items():
            latest[number] = max(latest.get(number, state), state, key=lambda p: p.leader_epoch)
        return {(n, each.leader_epoch) for n, each in states.items() if each.leader == broker_id}

    async def ask(broker_id: int, timeout_ms: float) -> list[T]:
        before = await led_by(broker_id, timeout_ms)
        found = await call(broker_id, timeout_ms)
        covered.update(before & await led_by(broker_id, timeout_ms))
        return found

    listed = await survey.each_broker(sorted(node.node_id for node in cluster.nodes), ask)
    return listed, {
        number: state.leader
        for number, state in latest.items()
        if (number, state.leader_epoch) not in covered
    }


async def _describe(survey: Survey, topic: str) -> TopicDescription | BrokerError:
    return (await survey.admin.describe_topics([topic], timeout_ms=survey.timeout_ms))[topic]
