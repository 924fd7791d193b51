"""Manages a broker's share sessions and the share partitions that they use.

Group membership is not checked: any client with READ permission on a group may fetch for it.
"""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.server.broker_services.share.acknowledgements import validate
from minikafka.server.broker_services.share.led_partition import LedSharePartition
from minikafka.server.broker_services.share.sessions import ShareSession, ShareSessionCache
from minikafka.server.coordinators.share.state import SharePartitionKey
from minikafka.server.security.authorizer.permissions import Permission

if TYPE_CHECKING:
    from collections.abc import Sequence

    from minikafka.server.broker_services.share.acknowledgements import AcknowledgementBatch
    from minikafka.server.broker_services.share.led_partition import LeaderParts, OnWritten
    from minikafka.server.broker_services.share.sessions import TopicIdPartition
    from minikafka.server.metadata.image import MetadataImage
    from minikafka.server.network.client_connection import ClientConnection
    from minikafka.server.replication.partition import Partition
    from minikafka.server.security.authorizer.caller import Caller


class SharePartitionManager:
    """Manages this broker's share sessions (`sessions`) and the share partitions in use (`led`).

    For debugging, `led[key].state.in_flight.ranges` lists a partition's in-flight records.
    """

    def __init__(self, parts: LeaderParts, image: MetadataImage, max_sessions: int) -> None:
        self.parts = parts
        self.led = parts.led
        self.sessions = ShareSessionCache(max_sessions)
        self._image = image
        self._by_connection: dict[object, dict[ShareSession, None]] = {}

    def open_session(
        self, group_id: str, member_id: str, connection: ClientConnection
    ) -> ShareSession:
        """Open a share session, replacing the member's previous session if it has one.

        The member keeps the records that it has acquired. Raises SHARE_SESSION_LIMIT_REACHED if the
        session cache is full.
        """
        session = ShareSession(group_id, member_id, connection)
        replaced = self.sessions.add(session)
        if connection not in self._by_connection:
            self._by_connection[connection] = {}
            connection.when_lost(partial(self._connection_lost, connection))
        self._by_connection[connection][session] = None
        if replaced is not None:
            self._end(replaced, release=False)
        return session

    def close_session(self, session: ShareSession) -> None:
        """Close a share session, and make the records that its member has acquired available
        again.
        """
        if not session.is_closed:
            self.sessions.remove(session)
            self._end(session, release=True)

    def _connection_lost(self, connection: ClientConnection) -> None:
        for session in list(self._by_connection[connection]):
            self.close_session(session)
        del self._by_connection[connection]

    def _end(self, session: ShareSession, *, release: bool) -> None:
        session.is_closed = True
        del self._by_connection[session.connection][session]
        if session.waiting is not None:
            session.waiting.give_up()
        for topic_partition in list(session.partitions):
            self.forget(session, topic_partition, release=release)

    def forget(
        self, session: ShareSession, topic_partition: TopicIdPartition, *, release: bool = False
    ) -> None:
        led = session.remove(topic_partition)
        if led is not None:
            led.unwatch(session, release=release)

    def resolve(
        self, session: ShareSession, topic_partition: TopicIdPartition, caller: Caller
    ) -> None:
        """Look up the share partition for one entry of a share session, and start loading its
        state.

        Raises UNKNOWN_TOPIC_ID, TOPIC_AUTHORIZATION_FAILED, UNKNOWN_TOPIC_OR_PARTITION,
        NOT_LEADER_OR_FOLLOWER or KAFKA_STORAGE_ERROR.
        """
        replica = self._leader(topic_partition, caller)
        key = SharePartitionKey(session.group_id, *topic_partition)
        led = self.led.get(key) or LedSharePartition(key, replica, self.parts)
        session.partitions[topic_partition] = led
        led.watch(session)
        led.prepare()

    def acknowledge(
        self,
        session: ShareSession,
        topic_partition: TopicIdPartition,
        batches: Sequence[AcknowledgementBatch],
        caller: Caller,
        may_renew: bool,
        done: OnWritten,
    ) -> None:
        """Apply a share group member's acknowledgements for one partition.

        `done` is called with None once the acknowledgements are stored, or with an error if they
        fail.
        """
        try:
            self._leader(topic_partition, caller)
            validate(batches, may_renew=may_renew)
            led = self.led.get(SharePartitionKey(session.group_id, *topic_partition))
            if led is None:
                raise KafkaError(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)
            if batches:
                led.acknowledge(session.member_id, batches, done)
            else:
                done(None)
        except KafkaError as error:
            done(error.detached())

    def _leader(self, topic_partition: TopicIdPartition, caller: Caller) -> Partition:
        topic = self._image.topics_by_id.get(topic_partition[0])
        if topic is None:
            raise KafkaError(ErrorCode.UNKNOWN_TOPIC_ID)
        caller.require(Permission.READ_TOPIC, topic.name)
        return self.parts.replicas.leader(topic.name, topic_partition[1])
