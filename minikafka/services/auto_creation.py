"""Topics that are created when a client first asks for them (`auto.create.topics.enable`).

The creation goes to the controller like any client's CreateTopics, and nobody waits for it. Further
requests for a topic while its creation is under way start no second one.
"""

from __future__ import annotations

import logging
from collections.abc import Sequence
from typing import TYPE_CHECKING

from minikafka.metadata.topic_names import (
    CONSUMER_OFFSETS_TOPIC,
    SHARE_GROUP_STATE_TOPIC,
    TRANSACTION_STATE_TOPIC,
)
from minikafka.protocol.apis import ApiKey, valid_versions
from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.protocol.messages.create_topics import (
    CreatableTopic,
    CreatableTopicConfig,
    CreateTopicsRequest,
    CreateTopicsResponse,
)

if TYPE_CHECKING:
    from minikafka.runtime.tasks import Scope
    from minikafka.security.authorizer.caller import Caller
    from minikafka.services.controller import Controller
    from minikafka.settings.broker import BrokerSettings

logger = logging.getLogger("minikafka.api")


class AutoTopicCreationManager:
    """Has topics created; a topic whose creation is on its way is not asked for again."""

    __slots__ = ("_controller", "_inflight", "_scope", "_settings")

    def __init__(self, settings: BrokerSettings, controller: Controller, scope: Scope) -> None:
        self._settings = settings
        self._controller = controller
        self._scope = scope
        self._inflight: dict[str, None] = {}

    def create_topics(
        self, names: Sequence[str], client_id: str | None, caller: Caller | None = None
    ) -> None:
        """Start the creation of these topics: with the rights of `caller`, who has asked for them,
        or as this node's own for a coordinator.
        """
        fresh = [name for name in names if name not in self._inflight]
        if fresh:
            self._inflight.update(dict.fromkeys(fresh))
            creation = self._create(fresh, client_id, caller)
            self._scope.spawn(creation, f"create topics {', '.join(fresh)}")

    async def _create(self, names: list[str], client_id: str | None, caller: Caller | None) -> None:
        request = CreateTopicsRequest(
            topics=[creatable_topic(name, self._settings) for name in names],
            timeout_ms=self._settings.request_timeout_ms,
        )
        version = valid_versions(ApiKey.CREATE_TOPICS)[1]
        try:
            response = await self._controller.handle(request, version, client_id, caller)
        except KafkaError as error:
            # There is no response to put it in: the client was told that the topic is unknown.
            logger.warning("topics %s were not created: %s", ", ".join(names), error)
        else:
            assert isinstance(response, CreateTopicsResponse)
            _report(response)
        finally:
            for name in names:
                self._inflight.pop(name, None)


def _report(response: CreateTopicsResponse) -> None:
    for result in response.topics:
        # Another broker may have been asked at the same time.
        if result.error_code not in (ErrorCode.NONE, ErrorCode.TOPIC_ALREADY_EXISTS):
            logger.warning(
                "topic %s was not created: error %d, %s",
                result.name,
                result.error_code,
                result.error_message,
            )


def creatable_topic(name: str, settings: BrokerSettings) -> CreatableTopic:
    """The topic `name` as this broker's settings want it when nobody said more than the name.

    Kafka's own topics have settings of their own, so that `num.partitions` may change without
    moving a single group to another coordinator.
    """
    if name == CONSUMER_OFFSETS_TOPIC:
        return _topic(
            name,
            settings.offsets_topic_num_partitions,
            settings.offsets_topic_replication_factor,
            {
                "cleanup.policy": "compact",
                "compression.type": "producer",
                "segment.bytes": str(settings.offsets_topic_segment_bytes),
            },
        )
    if name == TRANSACTION_STATE_TOPIC:
        return _topic(
            name,
            settings.transaction_state_log_num_partitions,
            settings.transaction_state_log_replication_factor,
            {
                "cleanup.policy": "compact",
                "compression.type": "uncompressed",
                "min.insync.replicas": str(settings.transaction_state_log_min_isr),
                "segment.bytes": str(settings.transaction_state_log_segment_bytes),
                "unclean.leader.election.enable": "false",
            },
        )
    if name == SHARE_GROUP_STATE_TOPIC:
        return _topic(
            name,
            settings.share_coordinator_state_topic_num_partitions,
            settings.share_coordinator_state_topic_replication_factor,
            {
                "cleanup.policy": "delete",
                "compression.type": "producer",
                "min.insync.replicas": str(settings.share_coordinator_state_topic_min_isr),
                "retention.ms": "-1",
                "segment.bytes": str(settings.share_coordinator_state_topic_segment_bytes),
            },
        )
    return _topic(name, settings.num_partitions, settings.default_replication_factor, {})


def _topic(
    name: str, num_partitions: int, replication_factor: int, configs: dict[str, str]
) -> CreatableTopic:
    return CreatableTopic(
        name=name,
        num_partitions=num_partitions,
        replication_factor=replication_factor,
        configs=[CreatableTopicConfig(name=key, value=value) for key, value in configs.items()],
    )
