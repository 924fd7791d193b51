"""The incident `scale_out`, in which a second instance joins the service's group and leaves it."""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING, Final

from minikafka.testing.drill.durations import BRIEF_S
from minikafka.testing.drill.verdicts import NotReachedError, UnfairError

if TYPE_CHECKING:
    from minikafka.testing.drill.case import Case
    from minikafka.testing.drill.consumer_feed import ConsumerFeed

_BACKLOG_MAX: Final = 16
"""A slow service gets no further records while this many lack a result."""
_SEND_INTERVAL_S: Final = 0.1
"""A service that writes batches should nearly always have one when it loses a partition."""
_JOIN_S: Final = 15


def scale_out(case: Case[ConsumerFeed]) -> None:
    service = case.service
    if not (first := {each.member_id for each in case.feed.members()}):
        raise NotReachedError(f"the service is not a member of the group {case.plan.group}")
    case.note("records keep arriving")
    with service.second_instance():
        _share_work(case, first)
        # The first stays, because only it can have stale state of the partitions that return.
        service.ask_second_to_stop()
        _flow(case, service.has_second_ended, BRIEF_S)
    _flow(case, lambda: False, _SEND_INTERVAL_S)
    case.settle(needs_results=False)
    if not case.wait(case.has_results, BRIEF_S + case.pace_s):
        # An instance may commit what it has safely on its own disk, and send it when it returns.
        with service.second_instance():
            case.settle()
        case.remarks.append("some results came only after the second instance had returned")


def _share_work(case: Case[ConsumerFeed], first: set[str]) -> None:
    """Let both instances work, or raise UnfairError. `first` has the member ids of the first."""

    def partitions_of_second() -> set[int]:
        """Return the second's partitions of the input, once both instances have some."""
        group, topic = case.kafka.group(case.plan.group), case.plan.topic
        held = {m.member_id: {i for t, i in m.partitions if t == topic} for m in group.members}
        if first.isdisjoint(held):
            raise UnfairError("the first instance lost its membership")
        if group.state != "Stable" or not any(held.get(member) for member in first):
            return set()
        return {index for member in held.keys() - first for index in held[member]}

    def await_sharing(limit_s: float) -> None:
        if not _flow(case, partitions_of_second, limit_s):
            raise UnfairError(f"one of them had no partition of {case.plan.topic}")

    def has_second_committed() -> bool:
        now = case.feed.committed()
        return all(now.get(index) != before.get(index) for index in partitions_of_second())

    await_sharing(_JOIN_S + 3 * case.start_s + case.pace_s)
    case.note("both instances have partitions")
    before = case.feed.committed()
    _flow(case, lambda: False, BRIEF_S)
    _flow(case, has_second_committed, 2 * case.outage_s)
    await_sharing(case.outage_s)


def _flow(case: Case[ConsumerFeed], condition: Callable[[], object], limit_s: float) -> bool:
    """Keep sending records until a condition is met, and return False after `limit_s`."""
    deadline_s = case.age_s + limit_s
    while not condition():
        if case.age_s > deadline_s:
            return False
        if len(case.tally().missing) < _BACKLOG_MAX:
            case.feed.send(1, is_noted=False)
        case.pause(_SEND_INTERVAL_S)
    return True
