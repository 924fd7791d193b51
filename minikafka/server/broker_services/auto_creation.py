"""Topics that are created when a client first asks for them (`auto.create.topics.enable`).

The creation goes to the controller like any client's CreateTopics, and nobody waits for it. Further
requests for a topic while its creation is under way start no second one.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Sequence
from typing import TYPE_CHECKING, Final

from minikafka.protocol.apis import ApiKey, valid_versions
from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.protocol.messages.create_topics import (
    CreatableTopic,
    CreatableTopicConfig,
    CreateTopicsRequest,
    CreateTopicsResponse,
)
from minikafka.server.metadata.topic_names import (
    CONSUMER_OFFSETS_TOPIC,
    SHARE_GROUP_STATE_TOPIC,
    TRANSACTION_STATE_TOPIC,
)

if TYPE_CHECKING:
    from minikafka.runtime.tasks import Scope
    from minikafka.server.broker_services.controller import Controller
    from minikafka.server.security.authorizer.caller import Caller
    from minikafka.server.settings.broker import BrokerSettings

logger = logging.getLogger("minikafka.api")

_REPEAT_AFTER_S: Final = 30.0
_SETTINGS_FOR_ONE_BROKER: Final = {
    CONSUMER_OFFSETS_TOPIC: "offsets.topic.replication.factor=1",
    TRANSACTION_STATE_TOPIC: (
        "transaction.state.log.replication.factor=1 and transaction.state.log.min.isr=1"
    ),
    SHARE_GROUP_STATE_TOPIC: (
        "share.coordinator.state.topic.replication.factor=1 and "
        "share.coordinator.state.topic.min.isr=1"
    ),
}


class AutoTopicCreationManager:
    """Has topics created; a topic whose creation is on its way is not asked for again."""

    __slots__ = ("_controller", "_failures", "_inflight", "_quiet_until", "_scope", "_settings")

    def __init__(self, settings: BrokerSettings, controller: Controller, scope: Scope) -> None:
        self._settings = settings
        self._controller = controller
        self._scope = scope
        self._inflight: dict[str, None] = {}
        self._quiet_until: dict[str, float] = {}
        self._failures: dict[str, str] = {}
        """Why topics of streams groups were not created, until they may be tried again."""

    def create_topics(
        self, names: Sequence[str], client_id: str | None, caller: Caller | None = None
    ) -> None:
        """Start the creation of these topics: with the rights of `caller`, who has asked for them,
        or as this node's own for a coordinator.
        """
        topics = [creatable_topic(name, self._settings) for name in names]
        self._start(topics, client_id, caller, pause_s=0)

    def create_streams_topics(
        self,
        topics: Sequence[CreatableTopic],
        client_id: str | None,
        caller: Caller,
        pause_s: float,
    ) -> dict[str, str]:
        """The same for the internal topics of a streams group, whatever the setting says.

        Returns why the last attempt has failed, by topic; such a one rests for `pause_s`.
        """
        failures = {t.name: self._failures[t.name] for t in topics if t.name in self._failures}
        self._start([t for t in topics if t.name not in failures], client_id, caller, pause_s)
        return failures

    def _start(
        self,
        topics: list[CreatableTopic],
        client_id: str | None,
        caller: Caller | None,
        pause_s: float,
    ) -> None:
        fresh = {topic.name: topic for topic in topics if topic.name not in self._inflight}
        if fresh:
            self._inflight.update(dict.fromkeys(fresh))
            creation = self._create(fresh, client_id, caller, pause_s)
            self._scope.spawn(creation, f"create topics {', '.join(fresh)}")

    async def _create(
        self,
        topics: dict[str, CreatableTopic],
        client_id: str | None,
        caller: Caller | None,
        pause_s: float,
    ) -> None:
        request = CreateTopicsRequest(
            topics=list(topics.values()), timeout_ms=self._settings.request_timeout_ms
        )
        version = valid_versions(ApiKey.CREATE_TOPICS)[1]
        try:
            response = await self._controller.handle(request, version, client_id, caller)
        except KafkaError as error:
            # There is no response to put it in: the client was told that the topic is unknown.
            logger.warning("topics %s were not created: %s", ", ".join(topics), error)
            failures = dict.fromkeys(topics, error.message)
        else:
            assert isinstance(response, CreateTopicsResponse)
            failures = self._report(response, client_id)
        finally:
            for name in topics:
                self._inflight.pop(name, None)
        if pause_s:
            self._failures.update(failures)
            for name in failures:
                asyncio.get_running_loop().call_later(pause_s, self._failures.pop, name, None)

    def _report(self, response: CreateTopicsResponse, client_id: str | None) -> dict[str, str]:
        """Log what became of each topic; returns the reason for each that was not created."""
        failures = {}
        for result in response.topics:
            name, code, reason = result.name, result.error_code, result.error_message or ""
            if code == ErrorCode.NONE:
                line = "topic %s was created automatically: client %s has asked for it"
                logger.info(line, name, client_id)
            elif code != ErrorCode.TOPIC_ALREADY_EXISTS:  # by another broker, just now
                failures[name] = reason or f"error {code}"
                if self._is_news(name):
                    line = "topic %s was not created: error %d, %s"
                    logger.warning(line, name, code, reason + _remedy(name, code))
        return failures

    def _is_news(self, name: str) -> bool:
        """A coordinator's topic is asked for twice a second for as long as it is missing."""
        if name not in _SETTINGS_FOR_ONE_BROKER:
            return True
        now = asyncio.get_running_loop().time()
        if is_due := now >= self._quiet_until.get(name, now):
            self._quiet_until[name] = now + _REPEAT_AFTER_S
        return is_due


def _remedy(topic: str, code: int) -> str:
    """A file for one broker that predates share groups lacks their keys, for example."""
    if code != ErrorCode.INVALID_REPLICATION_FACTOR or topic not in _SETTINGS_FOR_ONE_BROKER:
        return ""
    return f" Unless more brokers are to come, set {_SETTINGS_FOR_ONE_BROKER[topic]}, and restart."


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
