"""Membership in a share group, whose heartbeats return the partitions to read.

Partitions are never revoked, and partition leaders do not check membership. A consumer that the
group has removed therefore joins again and keeps its records in the meantime.
"""

import asyncio
import logging
from collections.abc import Callable
from math import inf
from typing import Final
from uuid import UUID

from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages.share_group_heartbeat import (
    ShareGroupHeartbeatRequest,
    ShareGroupHeartbeatResponse,
)
from minikafka.runtime.entropy import random_uuid
from minikafka_client.cluster import Cluster
from minikafka_client.errors import ClientError, is_transient
from minikafka_client.group_coordinator import GroupCoordinator
from minikafka_client.share.settings import ShareSettings
from minikafka_client.share.trouble import FailureTracker
from minikafka_client.wakeup import Wakeup

logger = logging.getLogger(__name__)

_JOIN_EPOCH: Final = 0
_LEAVE_EPOCH: Final = -1
_DROPPED: Final = (
    ErrorCode.UNKNOWN_MEMBER_ID,
    ErrorCode.FENCED_MEMBER_EPOCH,
    ErrorCode.GROUP_ID_NOT_FOUND,
)
_FIRST_INTERVAL_S: Final = 0.05
"""The interval between a member's first heartbeats. It is short, because a new group gets its
partitions shortly after the first member joins.
"""
_HEARTBEAT_TIMEOUT_S: Final = 10.0
_SESSION_TIMEOUT_S: Final = 45.0  # This is the brokers' default. They do not report their value.
_NO_PARTITIONS_AFTER_S: Final = 15.0
_NO_PARTITIONS: Final = (
    "group %s gives this worker no partitions: either its topics do not exist, or the brokers "
    "cannot create __share_group_state; run `minikafka doctor` to find out"
)


class ShareMembership:
    """Keeps a consumer in its share group by sending heartbeats, and tracks its assigned
    partitions.

    The `assignment` attribute holds the partitions as (topic id, partition) pairs.
    """

    def __init__(
        self,
        cluster: Cluster,
        settings: ShareSettings,
        trouble: FailureTracker,
        on_assignment: Callable[[], None],
    ) -> None:
        self.member_id = str(random_uuid(cluster.random))
        self.assignment: list[tuple[UUID, int]] = []
        self.has_joined = False
        """Whether the coordinator has ever answered a heartbeat successfully."""
        self._cluster = cluster
        self._settings = settings
        self._topics = sorted(settings.topics)
        self._sent_topics = self._topics
        self._topics_changed = Wakeup()
        self._delay_s = _FIRST_INTERVAL_S
        self._trouble = trouble
        self._on_assignment = on_assignment
        self._coordinator = GroupCoordinator(cluster, settings.group)
        self._epoch = _JOIN_EPOCH
        self.may_have_joined = False
        """Whether the coordinator may count this member, even if its response has not arrived."""
        self._is_known = False
        """Whether the coordinator has answered the last heartbeat successfully. If not, the next
        heartbeat repeats the member's subscription, because a lost response may have contained a
        new assignment.
        """

    def subscribe(self, topics: tuple[str, ...]) -> None:
        """Report new topics to the group. Without topics, the member leaves until it has some."""
        if sorted(topics) != self._topics:
            self._topics, self._delay_s = sorted(topics), _FIRST_INTERVAL_S
            self._topics_changed.set()

    async def run(self) -> None:
        """Send share group heartbeats until cancelled. Raise any ClientError that is not
        transient.
        """
        backoff = self._cluster.backoff()
        warn_at = self._cluster.deadline(_NO_PARTITIONS_AFTER_S)
        while True:
            try:
                while not self._topics:
                    await self.leave(self._cluster.deadline(_HEARTBEAT_TIMEOUT_S))
                    await self._topics_changed.wait()
                    warn_at = self._cluster.deadline(_NO_PARTITIONS_AFTER_S)
                interval_s = await self._heartbeat()
            except ClientError as error:
                if not is_transient(error):
                    raise
                self._trouble.note("heartbeats", error)
                await asyncio.sleep(backoff.next_delay_s())
            else:
                self._trouble.clear("heartbeats")
                backoff.reset()
                if not self.assignment and self._cluster.now() > warn_at:
                    logger.warning(_NO_PARTITIONS, self._settings.group)
                    warn_at = inf
                self._delay_s = min(1.5 * self._delay_s, interval_s)
                await self._topics_changed.wait(self._delay_s)

    async def leave(self, deadline: float) -> None:
        """Leave the share group, if the member has joined it. Raise ClientError on failure.

        No heartbeat may be in flight.
        """
        self.assignment, self._epoch = [], _JOIN_EPOCH
        self._on_assignment()
        self._trouble.clear("heartbeats")
        if self.may_have_joined:
            await self._coordinator.keep_leaving(self._send_leave, deadline, _SESSION_TIMEOUT_S)
            self.may_have_joined = False

    async def _send_leave(self, deadline: float) -> None:
        answer = await self._ask(_LEAVE_EPOCH, deadline)
        if answer.error_code not in _DROPPED:
            self._coordinator.check(answer.error_code, answer.error_message)

    async def _heartbeat(self) -> float:
        """Send one heartbeat, and return the seconds until the next one is due."""
        deadline = self._coordinator.deadline(_HEARTBEAT_TIMEOUT_S)
        await self._coordinator.node_id(deadline)
        if not self._topics:  # The consumer has unsubscribed during the lookup.
            return _FIRST_INTERVAL_S
        had_joined, self.may_have_joined = self.may_have_joined, True
        answer = await self._ask(self._epoch, deadline)
        self.may_have_joined = had_joined or not answer.error_code
        if answer.error_code in _DROPPED and self._epoch != _JOIN_EPOCH:
            text = (
                "group %s: joining again: the group has removed this member; was the event loop "
                "blocked?"
            )
            logger.warning(text, self._settings.group)
            self._epoch = _JOIN_EPOCH
            return _FIRST_INTERVAL_S
        self._coordinator.check(answer.error_code, answer.error_message)
        self._epoch, self._is_known, self.has_joined = answer.member_epoch, True, True
        if answer.assignment is not None:
            topics = answer.assignment.topic_partitions
            self.assignment = [
                (each.topic_id, index) for each in topics for index in each.partitions
            ]
            self._on_assignment()
        return max(_FIRST_INTERVAL_S, answer.heartbeat_interval_ms / 1000)

    async def _ask(self, epoch: int, deadline: float) -> ShareGroupHeartbeatResponse:
        settings = self._settings
        request = ShareGroupHeartbeatRequest(
            group_id=settings.group, member_id=self.member_id, member_epoch=epoch
        )
        if not self._is_known or self._sent_topics != self._topics:
            request.rack_id, request.subscribed_topic_names = settings.rack, self._topics
        self._is_known, self._sent_topics = False, self._topics
        return await self._coordinator.ask(request, ShareGroupHeartbeatResponse, deadline)
