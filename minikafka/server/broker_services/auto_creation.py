"""Automatic creation of topics on first use (`auto.create.topics.enable`).

The broker sends an ordinary CreateTopics request to the controller in the background. While that
request is in flight, further requests for the same topic do not start another creation.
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
from minikafka.protocol.topic_names import (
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

_CONTROLLERS_DEFAULT: Final = -1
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
    """Creates topics in the background, with at most one request in flight per topic."""

    __slots__ = ("_controller", "_failures", "_inflight", "_quiet_until", "_scope", "_settings")

    def __init__(self, settings: BrokerSettings, controller: Controller, scope: Scope) -> None:
        self._settings = settings
        self._controller = controller
        self._scope = scope
        self._inflight: dict[str, None] = {}
        self._quiet_until: dict[str, float] = {}
        self._failures: dict[str, str] = {}
        """The error for each internal topic of a streams group that could not be created. The error
        is kept until the creation may be retried.
        """

    def create_topics(
        self, names: Sequence[str], client_id: str | None, caller: Caller | None = None
    ) -> None:
        """Start creating the topics with default settings.

        The controller authorizes the creation for `caller`. If `caller` is None, as for a
        coordinator's internal topic, the request is made on behalf of this node.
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
        """Start creating the internal topics of a streams group.

        This ignores `auto.create.topics.enable`. Return the error message of each topic whose last
        attempt failed. A failed topic is not retried for `pause_s` seconds.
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
            creation = self._create(fresh, client_id, caller, pause_s)
            self._scope.spawn(creation, f"create topics {', '.join(fresh)}")
            self._inflight.update(dict.fromkeys(fresh))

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
            # The error can only be logged, because the client already has its response.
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
        """Log the results of a CreateTopics response, and return the error message of each topic
        that could not be created. A topic that already exists does not count as a failure.
        """
        failures = {}
        for result in response.topics:
            name, code, reason = result.name, result.error_code, result.error_message or ""
            if code == ErrorCode.NONE:
                line = "topic %s was created automatically because client %s requested it"
                logger.info(line, name, client_id)
            elif code != ErrorCode.TOPIC_ALREADY_EXISTS:  # Another broker won the race.
                failures[name] = reason or f"error {code}"
                if self._should_log_failure(name):
                    line = "topic %s was not created: error %d, %s"
                    logger.warning(line, name, code, reason + _advice(name, code))
        return failures

    def _should_log_failure(self, name: str) -> bool:
        """Return whether a failure to create the topic should be logged now.

        Failures for coordinator topics are rate-limited, because clients retry twice a second.
        """
        if name not in _SETTINGS_FOR_ONE_BROKER:
            return True
        now = asyncio.get_running_loop().time()
        if is_due := now >= self._quiet_until.get(name, now):
            self._quiet_until[name] = now + _REPEAT_AFTER_S
        return is_due


def _advice(topic: str, code: int) -> str:
    """Return advice to append to the log message if an internal topic needs more brokers.

    For example, a single-broker config file that predates share groups lacks their settings.
    """
    if code != ErrorCode.INVALID_REPLICATION_FACTOR or topic not in _SETTINGS_FOR_ONE_BROKER:
        return ""
    return f" Start more brokers, or set {_SETTINGS_FOR_ONE_BROKER[topic]} and restart."


def creatable_topic(name: str, settings: BrokerSettings) -> CreatableTopic:
    """Return the CreateTopics entry with which the broker automatically creates the topic `name`.

    Internal topics have separate settings, so changing `num.partitions` does not move any group to
    another coordinator. Other topics get the controller's `num.partitions` and
    `default.replication.factor`, unless the broker's configuration sets them.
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
    partitions, replicas = (
        settings.value(key) if key in settings.originals else _CONTROLLERS_DEFAULT
        for key in ("num.partitions", "default.replication.factor")
    )
    return _topic(name, partitions, replicas, {})


def _topic(
    name: str, num_partitions: int, replication_factor: int, configs: dict[str, str]
) -> CreatableTopic:
    return CreatableTopic(
        name=name,
        num_partitions=num_partitions,
        replication_factor=replication_factor,
        configs=[CreatableTopicConfig(name=key, value=value) for key, value in configs.items()],
    )
