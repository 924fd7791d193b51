"""The share sessions of a broker, and the share partitions that they use (SharePartitionManager).

It never asks who is a member of a group: whoever may read the group may fetch in its name.
"""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.server.broker_services.share.led_partition import LedSharePartition
from minikafka.server.coordinators.share.state import SharePartitionKey
from minikafka.server.replication.share.acknowledgements import validate
from minikafka.server.replication.share.sessions import ShareSession, ShareSessionCache
from minikafka.server.security.authorizer.rights import Right

if TYPE_CHECKING:
    from collections.abc import Sequence

    from minikafka.server.broker_services.share.led_partition import LeaderParts, OnWritten
    from minikafka.server.metadata.image import MetadataImage
    from minikafka.server.network.client_connection import ClientConnection
    from minikafka.server.replication.partition import Partition
    from minikafka.server.replication.share.acknowledgements import AcknowledgementBatch
    from minikafka.server.replication.share.sessions import TopicIdPartition
    from minikafka.server.security.authorizer.caller import Caller


class SharePartitionManager:
    """Owns `sessions`, and the share partitions that are `led` here and in use.

    To inspect one: `led[key].state.in_flight.ranges` has every record in flight.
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
        """A new session; what the member has acquired in the one before stays its own.

        Raises KafkaError 133.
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
        """End it, and release what its member holds in its partitions."""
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
        for place in list(session.partitions):
            self.forget(session, place, release=release)

    def forget(
        self, session: ShareSession, place: TopicIdPartition, *, release: bool = False
    ) -> None:
        """Take a partition out of a session."""
        led = session.remove(place)
        if led is not None:
            led.unwatch(session, release=release)

    def resolve(self, session: ShareSession, place: TopicIdPartition, caller: Caller) -> None:
        """Give a partition of a session its share partition, and have that loaded.

        Raises KafkaError 3, 6, 29, 56, 100.
        """
        replica = self._leader(place, caller)
        key = SharePartitionKey(session.group_id, *place)
        led = self.led.get(key) or LedSharePartition(key, replica, self.parts)
        session.partitions[place] = led
        led.watch(session, place)
        led.prepare()

    def acknowledge(
        self,
        session: ShareSession,
        place: TopicIdPartition,
        batches: Sequence[AcknowledgementBatch],
        caller: Caller,
        may_renew: bool,
        done: OnWritten,
    ) -> None:
        """Apply what a member says of one partition; `done` hears when it is stored, or why not."""
        try:
            self._leader(place, caller)
            validate(batches, may_renew=may_renew)
            led = self.led.get(SharePartitionKey(session.group_id, *place))
            if led is None:
                raise KafkaError(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)
            if batches:
                led.acknowledge(session.member_id, batches, done)
            else:
                done(None)
        except KafkaError as error:
            done(error)

    def _leader(self, place: TopicIdPartition, caller: Caller) -> Partition:
        topic = self._image.topics_by_id.get(place[0])
        if topic is None:
            raise KafkaError(ErrorCode.UNKNOWN_TOPIC_ID)
        caller.require(Right.READ_TOPIC, topic.name)
        return self.parts.replicas.leader(topic.name, place[1])
