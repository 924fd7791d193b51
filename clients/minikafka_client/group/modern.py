"""Membership in a group with the `consumer` protocol (KIP-848), which Kafka calls a modern group.

The coordinator computes the assignment and sends each member its target in a heartbeat response.
The member revokes the partitions that are not in the target, and acknowledges this by omitting them
from its next heartbeat.
"""

import logging
from typing import Final
from uuid import UUID

from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages.consumer_group_heartbeat import (
    ConsumerGroupHeartbeatRequest,
    ConsumerGroupHeartbeatResponse,
    TopicPartitions,
)
from minikafka.runtime.entropy import random_uuid
from minikafka_client.cluster import Cluster
from minikafka_client.errors import BrokerError, ClientError, NotConnected, Timeout
from minikafka_client.fetched import TopicPartition, by_topic
from minikafka_client.group.membership import REMOVED_MEMBER_ERRORS, Membership, RebalanceListener
from minikafka_client.group.settings import GroupSettings
from minikafka_client.group_coordinator import GroupCoordinator

logger = logging.getLogger(__name__)

_JOIN_EPOCH: Final = 0
_LEAVE_EPOCH: Final = -1
_STATIC_LEAVE_EPOCH: Final = -2

_TopicIdPartition = tuple[UUID, int]


class ModernMembership(Membership):
    """A member of a KIP-848 group, with its target assignment and its owned partitions."""

    def __init__(
        self,
        cluster: Cluster,
        coordinator: GroupCoordinator,
        settings: GroupSettings,
        listener: RebalanceListener,
    ) -> None:
        super().__init__(cluster, coordinator, settings, listener)
        # The client chooses its member id (KIP-1082).
        coordinator.member_id = str(random_uuid(cluster.random))
        self._target: set[_TopicIdPartition] = set()
        self._owned: dict[_TopicIdPartition, TopicPartition] = {}
        # The topics and partitions that the coordinator has received. Heartbeats omit them until
        # they change.
        self._reported: tuple[list[str], set[_TopicIdPartition]] | None = None
        # The epoch in the last response. Unlike the coordinator's generation, it outlasts fencing.
        self._last_epoch = _JOIN_EPOCH

    def subscribe(self, topics: list[str]) -> None:
        """Set the subscribed topics, and schedule an immediate heartbeat if they have changed.

        A changed partition count needs no heartbeat, because the coordinator detects it.
        """
        if topics != self._topics:
            self._topics = topics
            self._heartbeat_due.set()

    async def leave(self, deadline: float) -> None:
        """Leave the group. A static member keeps its partitions until its session expires."""
        coordinator, instance_id = self._coordinator, self._settings.instance_id
        request = ConsumerGroupHeartbeatRequest(
            group_id=coordinator.group_id,
            member_id=coordinator.member_id,
            member_epoch=_LEAVE_EPOCH if instance_id is None else _STATIC_LEAVE_EPOCH,
            instance_id=instance_id,
        )
        answer = await coordinator.ask(request, ConsumerGroupHeartbeatResponse, deadline)
        if answer.error_code not in (ErrorCode.UNKNOWN_MEMBER_ID, ErrorCode.GROUP_ID_NOT_FOUND):
            coordinator.check(answer.error_code, answer.error_message)

    async def _heartbeat(self, deadline: float) -> None:
        if self._is_fenced:
            # Joining declares that the member owns nothing, so the listener must finish first.
            return
        coordinator = self._coordinator
        if coordinator.generation < 0 and self._settings.instance_id is not None:
            # The coordinator cannot tell a member that joins again from a new process, and would
            # let it evict a successor that uses the classic protocol.
            await self._check_not_replaced(deadline)
        # The target is reported as owned, because the member may adopt it during this request.
        state = (self._topics, self._target.union(self._owned))
        request = self._request(None if state == self._reported else state[1])
        # If the response is lost, only a full request makes the coordinator resend the target.
        self._reported = None
        answer = await coordinator.ask(request, ConsumerGroupHeartbeatResponse, deadline)
        if answer.error_code == ErrorCode.GROUP_ID_NOT_FOUND and request.member_epoch > 0:
            # The group was deleted, or became a classic one, after it had removed this member.
            raise BrokerError(ErrorCode.UNKNOWN_MEMBER_ID, message=answer.error_message)
        coordinator.check(answer.error_code, answer.error_message)
        self._renew_session()
        self._reported = state
        self._heartbeat_interval_s = answer.heartbeat_interval_ms / 1000
        coordinator.member_id = answer.member_id or coordinator.member_id
        coordinator.generation = self._last_epoch = answer.member_epoch
        if answer.assignment is not None:
            topics = answer.assignment.topic_partitions
            self._target = {(each.topic_id, index) for each in topics for index in each.partitions}
            self._reconciliation_due.set()

    async def _check_not_replaced(self, deadline: float) -> None:
        if self._last_epoch == _JOIN_EPOCH:
            return
        coordinator, request = self._coordinator, self._request(None)
        request.member_epoch = self._last_epoch
        answer = await coordinator.ask(request, ConsumerGroupHeartbeatResponse, deadline)
        if answer.error_code == ErrorCode.GROUP_ID_NOT_FOUND:
            # This is also Apache Kafka's response if the successor has made the group classic.
            if self._holder_of_instance_id(await self._describe_classic_group()) is not None:
                coordinator.check(ErrorCode.FENCED_INSTANCE_ID)
        elif answer.error_code not in REMOVED_MEMBER_ERRORS:
            coordinator.check(answer.error_code, answer.error_message)

    def _request(self, owned: set[_TopicIdPartition] | None) -> ConsumerGroupHeartbeatRequest:
        """Build a ConsumerGroupHeartbeat request.

        If the partitions that the member owns are passed as `owned`, the request carries the
        member's full state. If `owned` is None, the request reports that nothing has changed.
        """
        coordinator, settings = self._coordinator, self._settings
        request = ConsumerGroupHeartbeatRequest(
            group_id=coordinator.group_id,
            member_id=coordinator.member_id,
            member_epoch=max(coordinator.generation, _JOIN_EPOCH),
            instance_id=settings.instance_id,
        )
        if owned is not None:
            request.rack_id = settings.rack
            request.rebalance_timeout_ms = settings.rebalance_timeout_ms
            request.subscribed_topic_names = self._topics
            request.server_assignor = settings.server_assignor
            request.topic_partitions = [
                TopicPartitions(topic_id=topic_id, partitions=partitions)
                for topic_id, partitions in by_topic(sorted(owned)).items()
            ]
        return request

    def _reset(self, cause: ClientError) -> None:
        self._coordinator.generation = -1
        self._target, self._owned, self._reported = set(), {}, None

    async def _reconcile(self) -> bool:
        if revoked := self._owned.keys() - self._target:
            await self._listener.revoked(sorted(self._owned[each] for each in revoked))
            for each in revoked:
                # `_owned` is already empty if the member was fenced during the call.
                self._owned.pop(each, None)
        elif added := self._named_additions():
            self._owned |= added
            await self._listener.assigned(sorted(added.values()))
        elif self._target.difference(self._owned):
            await self._look_up_topic_ids()
            return True
        else:
            return False
        self._heartbeat_due.set()
        return True

    def _named_additions(self) -> dict[_TopicIdPartition, TopicPartition]:
        """Return the partitions that the coordinator has assigned and the member does not own yet.

        A partition is omitted while the name for its topic id is unknown.
        """
        names = {info.topic_id: name for name, info in self._cluster.topics.items()}
        return {
            (topic_id, index): TopicPartition(names[topic_id], index)
            for topic_id, index in self._target.difference(self._owned)
            if topic_id in names
        }

    async def _look_up_topic_ids(self) -> None:
        config = self._cluster.config
        try:
            await self._cluster.refresh(self._topics, config.request_timeout_s, create=False)
        except (NotConnected, Timeout) as error:
            logger.debug("could not fetch metadata for the assigned topic ids: %s", error)
        if not self._named_additions():
            await self._reconciliation_due.wait(config.retry_backoff_max_ms / 1000)
