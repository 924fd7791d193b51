"""Sends proposed ISR changes to the controller in AlterPartition requests (KIP-497).

All queued changes are sent in one request, and only one request is in flight at a time. A change is
retried until the controller decides it or it becomes outdated.
"""

from __future__ import annotations

import asyncio
import logging
from typing import TYPE_CHECKING, Protocol

from minikafka.channel.backoff import Backoff
from minikafka.protocol.errors import KafkaError, error_code
from minikafka.protocol.messages.alter_partition import (
    AlterPartitionRequest,
    AlterPartitionRequestTopicData,
    AlterPartitionResponse,
    AlterPartitionResponsePartitionData,
)
from minikafka.server.replication.leader.isr import IsrChange, Outcome, to_request
from minikafka.text.wording import some_of

if TYPE_CHECKING:
    from collections.abc import Callable
    from random import Random
    from uuid import UUID

    from minikafka.protocol.types import Message
    from minikafka.runtime.tasks import Scope
    from minikafka.server.replication.partition import Partition

logger = logging.getLogger("minikafka.replicas")

_ALTER_PARTITION_VERSION = 3
_RETRY_MS, _RETRY_MAX_MS = 20, 200
_LOGGED_CHANGES = 5
"""The maximum number of ISR changes per request that are listed in the log message."""


class Controller(Protocol):
    """The interface for sending requests to the active controller."""

    async def handle(self, request: Message, version: int, client_id: str | None) -> Message:
        """Send a request to the active controller and return the response. Raises `KafkaError` if
        the request fails.
        """
        ...


class AlterPartitionManager:
    """Queues the ISR changes of one broker and sends them to the controller.

    `on_answer` is called with each change and the controller's response to it. Its result
    determines whether the change is sent again.
    """

    def __init__(
        self,
        node_id: int,
        on_answer: Callable[[IsrChange, AlterPartitionResponsePartitionData], Outcome],
    ) -> None:
        self._node_id = node_id
        self._on_answer = on_answer
        self._unsent: dict[Partition, IsrChange] = {}
        self._is_sending = False
        self._controller: Controller | None = None

    def start(
        self, controller: Controller, broker_epoch: Callable[[], int], scope: Scope, random: Random
    ) -> None:
        """Enable sending ISR changes to `controller`. `broker_epoch` is a function that returns
        this broker's current epoch.
        """
        self._controller = controller
        self._broker_epoch = broker_epoch
        self._scope = scope
        self._backoff = Backoff(random, _RETRY_MS, _RETRY_MAX_MS)

    def stop(self) -> None:
        self._controller = None

    @property
    def is_running(self) -> bool:
        return self._controller is not None

    def submit(self, change: IsrChange) -> None:
        """Queue an ISR change for the next AlterPartition request."""
        self._unsent[change.partition] = change
        if not self._is_sending:
            self._scope.keep_running(self._send_all, "alter partitions")
            self._is_sending = True

    async def _send_all(self) -> None:
        """Send the queued ISR changes in AlterPartition requests, and retry each one until the
        controller accepts or rejects it or it becomes outdated.
        """
        while self._controller is not None:
            self._unsent = {key: each for key, each in self._unsent.items() if each.is_pending}
            if not (changes := list(self._unsent.values())):
                break
            logger.info("proposing ISR changes: %s", _summary(changes))
            try:
                unanswered = await self._send(self._controller, changes)
            except KafkaError as error:
                logger.info("the AlterPartition request failed and will be retried: %s", error)
                unanswered = changes
            # A change stays queued until now, so that an exception cannot lose it.
            retried = {change.partition for change in unanswered}
            for change in changes:
                if change.partition not in retried and self._unsent[change.partition] is change:
                    del self._unsent[change.partition]
            if unanswered:
                await asyncio.sleep(self._backoff.next_delay_s())
            else:
                self._backoff.reset()
        self._is_sending = False

    async def _send(self, controller: Controller, changes: list[IsrChange]) -> list[IsrChange]:
        """Send ISR changes to the controller in one AlterPartition request, and return the changes
        that must be retried.

        Raises `KafkaError` if the whole request fails.
        """
        broker_epoch = self._broker_epoch()
        topics: dict[UUID, AlterPartitionRequestTopicData] = {}
        for change in changes:
            topic_id = change.partition.topic_id
            topic = topics.get(topic_id)
            if topic is None:
                topic = topics[topic_id] = AlterPartitionRequestTopicData(
                    topic_id=topic_id, partitions=[]
                )
            topic.partitions.append(to_request(change, broker_epoch))
        request = AlterPartitionRequest(
            broker_id=self._node_id, broker_epoch=broker_epoch, topics=list(topics.values())
        )
        response = await controller.handle(request, _ALTER_PARTITION_VERSION, None)
        assert isinstance(response, AlterPartitionResponse)
        if response.error_code:
            raise KafkaError(error_code(response.error_code))
        answers = {
            (topic.topic_id, answer.partition_index): answer
            for topic in response.topics
            for answer in topic.partitions
        }
        unanswered = []
        for change in changes:
            answer = answers.get((change.partition.topic_id, change.partition.index))
            if answer is None or self._on_answer(change, answer) is Outcome.RETRY:
                unanswered.append(change)
        return unanswered


def _summary(changes: list[IsrChange]) -> str:
    """Return a text for a log message that lists the first few ISR changes and the number of other
    changes.
    """
    named = [
        f"{change.partition.name} from {sorted(change.partition.isr)} to {sorted(change.isr)}"
        for change in changes[:_LOGGED_CHANGES]
    ]
    return some_of(named, _LOGGED_CHANGES, len(changes))
