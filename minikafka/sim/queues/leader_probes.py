"""Wraps methods of the share partition leaders, so that they report each delivery and
acknowledgement to `QueueChecker`.

The share consumers cannot report these events, because a delivery counts even if its response is
lost, and locks are timed by the leader's clock. The wrappers pass on only arguments and results,
not the leader's internal state. Another wrapper injects outages of the dead-letter topic.
"""

from collections.abc import Sequence
from typing import Any

from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.server.broker_services.share.acknowledgements import AcknowledgementBatch, runs
from minikafka.server.broker_services.share.dead_letters.topics import DeadLetterTopics
from minikafka.server.broker_services.share.delayed_share_fetch import DelayedShareFetch
from minikafka.server.broker_services.share.led_partition import LedSharePartition, OnWritten
from minikafka.server.broker_services.share.partition_manager import SharePartitionManager
from minikafka.sim.cluster.branch_probes import wrap
from minikafka.sim.cluster.findings import Findings
from minikafka.sim.queues.context import QueueContext
from minikafka.sim.queues.parameters import JOBS, WINDOW
from minikafka.sim.queues.queue_checker import Leader, QueueChecker
from minikafka.sim.runner import Patches


def probe_leaders(checker: QueueChecker, findings: Findings) -> Patches:
    """Report the leaders' deliveries, acknowledgements and closed share sessions to `checker`."""

    def acquire(original: Any, fetch: DelayedShareFetch, topic_partition: Any, *rest: Any) -> Any:
        member_id, led = fetch._session.member_id, fetch._session.partitions[topic_partition]
        leader, in_flight = _leader(led), led.state.in_flight
        ranges = original(fetch, topic_partition, *rest)
        if ranges:
            findings.log_event(f"{member_id} acquires {ranges} of {JOBS}-{leader.partition}")
            counts = {at: count for first, last, count in ranges for at in range(first, last + 1)}
            checker.delivered(leader, member_id, counts)
        if in_flight.end_offset - in_flight.start_offset >= WINDOW:
            findings.reach("window full")
        return ranges

    def acknowledge(
        original: Any,
        led: LedSharePartition,
        member_id: str,
        batches: Sequence[AcknowledgementBatch],
        done: OnWritten,
    ) -> None:
        leader = _leader(led)
        acknowledgements = [run for batch in batches for run in runs(batch, 0)]
        types = {
            at: kind for first, last, kind in acknowledgements for at in range(first, last + 1)
        }

        def answer(error: KafkaError | None) -> None:
            if error is None:
                checker.answered(leader, types)
            done(error)

        findings.log_event(
            f"{member_id} acknowledges {acknowledgements} of {JOBS}-{leader.partition}"
        )
        checker.acknowledging(leader, member_id, types)
        try:
            original(led, member_id, batches, answer)
        except KafkaError as error:
            findings.log_event(f"the leader rejects the acknowledgement: {error}")
            findings.reach("stale acknowledgement refused")
            raise
        checker.applied(leader, member_id, types)

    def close_session(original: Any, manager: SharePartitionManager, session: Any) -> None:
        if not session.is_closed:
            checker.session_ends(session.member_id)
        original(manager, session)

    yield wrap(DelayedShareFetch, "_acquire_in", acquire)
    yield wrap(LedSharePartition, "acknowledge", acknowledge)
    yield wrap(SharePartitionManager, "close_session", close_session)


def inject_dead_letter_outages(context: QueueContext) -> Patches:
    """Make writes of dead letters fail whenever `context.dead_letter_outages` is above zero."""

    async def append(original: Any, *arguments: Any) -> None:
        if context.dead_letter_outages:
            context.cluster.findings.reach("dead letter retried")
            raise KafkaError(ErrorCode.NOT_ENOUGH_REPLICAS)
        await original(*arguments)

    return [wrap(DeadLetterTopics, name, append) for name in ("_append_here", "_produce")]


def _leader(led: LedSharePartition) -> Leader:
    return Leader(led.key.partition, led.replica, led.replica.leader_epoch, led._state_epoch)
