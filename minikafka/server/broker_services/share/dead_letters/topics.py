"""Checks, creates and appends to the dead-letter topics of share groups.

Every failure is a `KafkaError`. It is temporary if its code is retriable, and permanent otherwise.

A broker with an authorizer sends a Produce request even to partitions that it leads, because ACLs
may forbid the write, and its principal is known only after it has authenticated to the inter-broker
listener. Without an authorizer, it appends to them directly, so a single node need not reach its
own advertised address.
"""

from __future__ import annotations

import asyncio
import logging
from typing import TYPE_CHECKING, Final, NamedTuple

from minikafka.channel.errors import ChannelError
from minikafka.protocol.apis import ApiKey, valid_versions
from minikafka.protocol.errors import ErrorCode, KafkaError, error_code
from minikafka.protocol.ids import NO_LEADER
from minikafka.protocol.messages import produce
from minikafka.protocol.messages.create_topics import (
    CreatableTopicConfig,
    CreateTopicsRequest,
    CreateTopicsResponse,
)
from minikafka.protocol.topic_names import illegal_name_reason
from minikafka.server.broker_services.auto_creation import creatable_topic
from minikafka.server.replication.delayed_produce import DelayedProduce
from minikafka.server.replication.requested_partition import RequestedPartition
from minikafka.server.settings.topic import TopicSettings

if TYPE_CHECKING:
    from uuid import UUID

    from minikafka.server.broker_services.share.dead_letters.parts import DeadLetterParts
    from minikafka.server.replication.delayed_produce import Errors

logger = logging.getLogger("minikafka.share")

_PREFIX: Final = "errors.deadletterqueue.topic.name.prefix"
_AUTO_CREATE: Final = "errors.deadletterqueue.auto.create.topics.enable"
_ENABLE: Final = "errors.deadletterqueue.group.enable"
_NEW_TOPIC_CONFIGS: Final = {_ENABLE: "true", "message.timestamp.type": "CreateTime"}
_ACKS_ALL: Final = -1


class Destination(NamedTuple):
    """The partition that receives the dead letters of one source partition."""

    topic: str
    topic_id: UUID
    partition: int
    leader: int
    settings: TopicSettings


class DeadLetterTopics:
    """Validates, creates and appends to dead-letter topics, whether this broker or another one
    leads their partitions.
    """

    def __init__(self, parts: DeadLetterParts) -> None:
        self._parts = parts
        self._creating = asyncio.Lock()

    async def destination(self, name: str, source_partition: int) -> Destination:
        """Return the partition of the dead-letter topic `name` that receives the dead letters from
        `source_partition`.

        A missing topic is created if the broker's settings allow that. Raises `KafkaError` if the
        topic is unavailable or may not be used for dead letters.
        """
        image, settings = self._parts.image, self._parts.settings
        if not name.startswith(prefix := settings.value(_PREFIX, image)):
            raise _misconfigured(f"give it a name that begins with {prefix!r} ({_PREFIX})")
        if reason := illegal_name_reason(name):
            raise KafkaError(ErrorCode.INVALID_TOPIC_EXCEPTION, reason)
        if name not in image.topics:
            if not settings.value(_AUTO_CREATE, image):
                raise _misconfigured(f"create it with {_ENABLE}=true, or set {_AUTO_CREATE}=true")
            async with self._creating:
                if name not in image.topics:
                    await self._create(name)
        if (topic := image.topics.get(name)) is None:
            raise KafkaError(ErrorCode.LEADER_NOT_AVAILABLE, "The topic is being created.")
        dynamic = image.broker_configs(settings.node_id), image.cluster_configs
        own = TopicSettings.resolve(image.topic_configs(name), settings, *dynamic)
        if not own.errors_deadletterqueue_group_enable:
            raise _misconfigured(f"set its config {_ENABLE}=true")
        index = source_partition % len(topic.partitions)
        if (leader := topic.partitions[index].leader) == NO_LEADER:
            raise KafkaError(ErrorCode.LEADER_NOT_AVAILABLE, f"Partition {index} has no leader.")
        return Destination(name, topic.topic_id, index, leader, own)

    async def _create(self, name: str) -> None:
        parts = self._parts
        topic = creatable_topic(name, parts.settings)
        topic.configs = [
            CreatableTopicConfig(name=k, value=v) for k, v in _NEW_TOPIC_CONFIGS.items()
        ]
        request = CreateTopicsRequest(topics=[topic], timeout_ms=parts.settings.request_timeout_ms)
        version = valid_versions(ApiKey.CREATE_TOPICS)[1]
        response = await parts.controller.handle(request, version, "dead-letters", None)
        assert isinstance(response, CreateTopicsResponse)
        code, text = error_code(response.topics[0].error_code), response.topics[0].error_message
        # The controller's default (-1) is unknown here, so it is assumed to fit, and is retried.
        has_enough_brokers = topic.replication_factor <= len(parts.image.brokers)
        if code is ErrorCode.NONE:
            logger.info("the dead-letter topic %s was created automatically", name)
        elif code is ErrorCode.INVALID_REPLICATION_FACTOR and has_enough_brokers:
            raise KafkaError(ErrorCode.NOT_ENOUGH_REPLICAS, text or "")  # Some brokers are down.
        elif code is not ErrorCode.TOPIC_ALREADY_EXISTS:
            raise KafkaError(code, f"The topic cannot be created: {text or code.message}")

    async def append(self, destination: Destination, batch: bytes) -> None:
        """Append a batch with acks=all, and return once it is committed."""
        parts = self._parts
        # The leader must respond before the request itself times out.
        timeout_ms = parts.settings.request_timeout_ms // 2
        # ACLs apply to the broker's principal, which only a real connection establishes.
        if parts.channels.is_own(destination.leader) and not parts.settings.authorizer_class_name:
            await self._append_here(destination, batch, timeout_ms)
        else:
            await self._produce(destination, batch, timeout_ms)

    async def _append_here(self, destination: Destination, batch: bytes, timeout_ms: int) -> None:
        parts, version = self._parts, valid_versions(ApiKey.PRODUCE)[1]
        requested = RequestedPartition(
            destination.topic, destination.topic_id, destination.partition
        )
        appended = parts.appender.append(
            requested, memoryview(bytearray(batch)), _ACKS_ALL, version
        )
        partition, offset = requested.partition, appended.required_offset
        assert partition is not None, "the partition must be known after a successful append"
        if not partition.is_acknowledged(offset, _ACKS_ALL):
            outcome: asyncio.Queue[Errors] = asyncio.Queue()
            required = {partition: offset}
            DelayedProduce(parts.purgatory, required, _ACKS_ALL, timeout_ms, outcome.put_nowait)
            if errors := await outcome.get():
                raise errors[partition]

    async def _produce(self, destination: Destination, batch: bytes, timeout_ms: int) -> None:
        data = produce.PartitionProduceData(index=destination.partition, records=batch)
        topic = produce.TopicProduceData(
            name=destination.topic, topic_id=destination.topic_id, partition_data=[data]
        )
        request = produce.ProduceRequest(acks=_ACKS_ALL, timeout_ms=timeout_ms, topic_data=[topic])
        try:
            response = await self._parts.channels.produce(destination.leader, request)
        except ChannelError as error:
            raise KafkaError(ErrorCode.NETWORK_EXCEPTION, str(error)) from error
        assert isinstance(response, produce.ProduceResponse)
        result = response.responses[0].partition_responses[0]
        if result.error_code:
            raise KafkaError(error_code(result.error_code), result.error_message or "")


def _misconfigured(remedy: str) -> KafkaError:
    return KafkaError(ErrorCode.INVALID_CONFIG, f"To use the topic, {remedy}.")
