"""The group coordinator for one partition of `__consumer_offsets`.

Each request or expired timer collects its log records and responses in a `Decision` object.
`replay` applies records while loading and after each append. The request handlers for consumer,
share and streams groups call the `consumer`, `share` and `streams` packages directly with the
coordinator's `state`, so that those packages are imported only on first use.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from minikafka.protocol.coordinator_records import GROUP
from minikafka.protocol.messages.delete_groups import DeletableGroupResult
from minikafka.server.coordinators.decision import CoordinatorRecord, CurrentTime, Decision, Waiter
from minikafka.server.coordinators.group import descriptions, kinds, refusals, replay
from minikafka.server.coordinators.group.classic import joining, membership, rebalance, syncing
from minikafka.server.coordinators.group.consumer import topic_patterns
from minikafka.server.coordinators.group.modern import target_assignment
from minikafka.server.coordinators.group.modern import timers as modern_timers
from minikafka.server.coordinators.group.offsets import commits as offset_commits
from minikafka.server.coordinators.group.offsets import expiry, transactional_commits
from minikafka.server.coordinators.group.offsets import fetches as offset_fetches
from minikafka.server.coordinators.group.state import (
    ASSIGNMENT,
    JOIN,
    PATTERNS,
    SESSION,
    SYNC,
    GroupsState,
)

if TYPE_CHECKING:
    from collections.abc import Collection, Iterator
    from random import Random

    from minikafka.protocol.messages.describe_groups import DescribedGroup
    from minikafka.protocol.messages.heartbeat import HeartbeatRequest
    from minikafka.protocol.messages.join_group import JoinGroupRequest
    from minikafka.protocol.messages.leave_group import LeaveGroupRequest
    from minikafka.protocol.messages.list_groups import ListedGroup
    from minikafka.protocol.messages.offset_commit import OffsetCommitRequest
    from minikafka.protocol.messages.offset_delete import OffsetDeleteRequest
    from minikafka.protocol.messages.offset_fetch import (
        OffsetFetchRequestGroup,
        OffsetFetchResponseGroup,
    )
    from minikafka.protocol.messages.sync_group import SyncGroupRequest
    from minikafka.protocol.messages.txn_offset_commit import TxnOffsetCommitRequest
    from minikafka.regex.pattern import Pattern
    from minikafka.server.coordinators.group.classic.member import Client
    from minikafka.server.metadata.image import MetadataImage
    from minikafka.server.settings.broker import BrokerSettings


class GroupCoordinatorShard:
    """Handles the group and offset requests for one partition of `__consumer_offsets`.

    A method that raises `KafkaError` fails the whole request and leaves the state unchanged.
    """

    __slots__ = ("state",)

    schemas = GROUP
    has_sessions = True

    def __init__(
        self,
        settings: BrokerSettings,
        random: Random,
        image: MetadataImage,
        running_patterns: set[Pattern] | None = None,
    ) -> None:
        running = set() if running_patterns is None else running_patterns
        self.state = GroupsState(settings, random, image, running)

    # -- the log ----------------------------------------------------------------------------------

    def replay(self, record: CoordinatorRecord, wall_ms: int) -> None:
        replay.replay(self.state, record, wall_ms)

    def replay_in_transaction(self, producer_id: int, record: CoordinatorRecord) -> None:
        replay.replay_in_transaction(self.state, producer_id, record)

    def replay_end_transaction(self, producer_id: int, wall_ms: int, *, committed: bool) -> None:
        replay.replay_end_transaction(self.state, producer_id, wall_ms, committed=committed)

    def on_refused(self, decision: Decision, now: CurrentTime) -> None:
        """Undo the in-memory changes of a group operation whose records could not be appended to
        the log.
        """
        refusals.roll_back(self.state, decision, now)

    def on_loaded(self, now: CurrentTime) -> None:
        """Start the session timers of all group members after the coordinator has loaded its
        partition, and resume the rebalances that a downgrade has left unfinished.
        """
        for group in self.state.groups.values():
            for member in group.members.values():
                self.state.extend_session(group, member, now.monotonic_ms)
            if group.members and group.leader is None:
                # No member is waiting yet, so this produces neither records nor responses.
                rebalance.prepare(self.state, group, Decision(), now)
        for modern in self.state.modern_groups.values():
            modern_timers.watch_members(self.state, modern, now.monotonic_ms)

    def tables(self) -> list[dict[Any, Any]]:
        # The searches come first, because those of other partitions may be waiting for them.
        state = self.state
        return [state.searches, state.offsets, state.groups, state.modern_groups]

    def waiters(self) -> Iterator[Waiter]:
        """Yield the pending JoinGroup and SyncGroup requests of all groups."""
        for group in self.state.groups.values():
            if group.members:
                yield from group.waiters()

    # -- time -------------------------------------------------------------------------------------

    def next_deadline_ms(self) -> int | None:
        return self.state.timer.next_deadline_ms()

    def expire_timers(self, decision: Decision, now: CurrentTime) -> None:
        """Handle the group coordinator's earliest expired timer, such as a session or rebalance
        timeout, if there is one.
        """
        state = self.state
        key = state.timer.pop_expired(now.monotonic_ms)
        if key is None:
            return
        if key[0] == PATTERNS:
            topic_patterns.continue_search(state, key[1], decision, now)
            return
        if key[0] == ASSIGNMENT:
            target_assignment.resume(state, key[1], decision, now)
            return
        if (modern := state.modern_groups.get(key[1])) is not None:
            if overdue := modern_timers.overdue_members(
                state, modern, key, decision, now.monotonic_ms
            ):
                kinds.remove_members(state, modern, overdue, decision, now)
            return
        group = state.groups.get(key[1])
        if group is None:
            return
        if key[0] == SESSION:
            membership.expire_session(state, group, key[2], decision, now)
        elif key[0] == JOIN:
            rebalance.expire_join(state, group, decision, now)
        elif key[0] == SYNC:
            rebalance.expire_pending_syncs(state, group, decision, now)

    def expirable(self) -> list[str]:
        """Return the ids of all groups, as candidates for offset expiry."""
        return list({**self.state.groups, **self.state.modern_groups})

    def remove_expired(
        self, decision: Decision, now: CurrentTime, keys: Collection[str] | None = None
    ) -> None:
        """Delete the expired offsets of the groups in `keys`, or of all groups if `keys` is None.

        The coordinator runtime calls this method every `offsets.retention.check.interval.ms`.
        """
        expiry.expire_offsets(self.state, self.expirable() if keys is None else keys, decision, now)

    def on_topics_changed(self, names: Collection[str]) -> None:
        """Invalidate cached topic metadata, so that groups check their subscribed topics again.

        This affects consumer, share and streams groups.
        """
        self.state.topics.forget(names)

    def on_topics_deleted(self, names: Collection[str], decision: Decision) -> None:
        """Delete the committed offsets of deleted topics, because new topics may reuse their names.
        Share groups also stop tracking these topics.
        """
        offset_commits.remove_topics(self.state, names, decision)
        for topic_id in [*filter(self.state.topics.is_deleted, self.state.topic_ids)]:
            del self.state.topic_ids[topic_id]
        for group in self.state.modern_groups.values():
            decision.records.extend(group.forget_deleted_topics(self.state.topics))

    # -- membership -------------------------------------------------------------------------------

    def join(
        self,
        request: JoinGroupRequest,
        client: Client,
        waiter: Waiter,
        decision: Decision,
        now: CurrentTime,
    ) -> None:
        joining.join(self.state, request, client, waiter, decision, now)

    def sync(
        self,
        request: SyncGroupRequest,
        version: int,
        waiter: Waiter,
        decision: Decision,
        now: CurrentTime,
    ) -> None:
        syncing.sync(self.state, request, version, waiter, decision, now)

    def heartbeat(
        self, request: HeartbeatRequest, waiter: Waiter, decision: Decision, now: CurrentTime
    ) -> None:
        membership.heartbeat(self.state, request, waiter, decision, now)

    def leave(
        self,
        request: LeaveGroupRequest,
        version: int,
        waiter: Waiter,
        decision: Decision,
        now: CurrentTime,
    ) -> None:
        membership.leave(self.state, request, version, waiter, decision, now)

    # -- offsets ----------------------------------------------------------------------------------

    def commit(
        self,
        request: OffsetCommitRequest,
        version: int,
        waiter: Waiter,
        decision: Decision,
        now: CurrentTime,
    ) -> None:
        """Handle an OffsetCommit request from which unknown topics have been removed."""
        offset_commits.commit(self.state, request, version, waiter, decision, now)

    def commit_in_transaction(
        self,
        request: TxnOffsetCommitRequest,
        version: int,
        waiter: Waiter,
        decision: Decision,
        now: CurrentTime,
    ) -> None:
        """Handle a TxnOffsetCommit request from which unknown topics have been removed."""
        transactional_commits.commit(self.state, request, version, waiter, decision, now)

    def delete_offsets(
        self, request: OffsetDeleteRequest, waiter: Waiter, decision: Decision
    ) -> None:
        """Handle an OffsetDelete request from which unknown partitions have been removed."""
        offset_commits.delete(self.state, request, waiter, decision)

    def fetch_offsets(
        self, request: OffsetFetchRequestGroup, *, require_stable: bool
    ) -> OffsetFetchResponseGroup:
        return offset_fetches.fetch(self.state, request, require_stable=require_stable)

    # -- groups -----------------------------------------------------------------------------------

    def describe(self, group_id: str, version: int) -> DescribedGroup:
        return descriptions.describe(self.state, group_id, version)

    def list_groups(self, states: Collection[str], types: Collection[str]) -> Iterator[ListedGroup]:
        return descriptions.list_groups(self.state, states, types)

    def delete_group(self, group_id: str, waiter: Waiter, decision: Decision) -> None:
        expiry.delete_group(self.state, group_id, decision)
        decision.answer(waiter, DeletableGroupResult(group_id=group_id))
