"""Resolves and caches the effective settings of each topic, which all its partitions share."""

import logging

from minikafka.protocol.topic_names import TRANSACTION_STATE_TOPIC
from minikafka.server.metadata.delta import MetadataDelta
from minikafka.server.metadata.image import BROKER_RESOURCE, TOPIC_RESOURCE, MetadataImage
from minikafka.server.settings.broker import BrokerSettings
from minikafka.server.settings.topic import (
    SMALL_SEGMENT,
    TopicSettings,
    describe_kept_records,
    is_small_segment,
)

_LOG = logging.getLogger("minikafka.settings")


class TopicConfigs:
    """A cache of each topic's effective settings.

    Topic configs override dynamic broker configs, which override the broker's properties file.
    """

    def __init__(self, settings: BrokerSettings, image: MetadataImage) -> None:
        self._settings = settings
        self._node_id = settings.node_id
        self._image = image
        self._by_topic: dict[str, TopicSettings] = {}
        self._flushes_transaction_log: bool | None = None

    def of(self, topic: str) -> TopicSettings:
        """Return a topic's effective settings. The result is cached until a config changes."""
        found = self._by_topic.get(topic)
        if found is None:
            found = self._by_topic[topic] = self._resolve(topic)
            found.flushes_markers = self.flushes_transaction_log
            for key, text in self._image.topic_configs(topic).items():
                declared = TopicSettings.declarations.get(key)
                if declared is not None and is_small_segment(key, text):
                    _LOG.warning("the config %s of topic %s %s", key, topic, SMALL_SEGMENT)
                elif declared is None or not declared.accepts(text):
                    kept = describe_kept_records({key: text})
                    _LOG.warning(
                        "this version ignores the config %s of topic %s%s", key, topic, kept
                    )
        return found

    def _resolve(self, topic: str) -> TopicSettings:
        image = self._image
        return TopicSettings.resolve(
            image.topic_configs(topic),
            self._settings,
            image.broker_configs(self._node_id),
            image.cluster_configs,
        )

    @property
    def flushes_transaction_log(self) -> bool:
        """Whether this broker flushes each append to the transaction coordinators' topic."""
        if self._flushes_transaction_log is None:
            settings = self._resolve(TRANSACTION_STATE_TOPIC)
            self._flushes_transaction_log = settings.flush_messages == 1
        return self._flushes_transaction_log

    def clear(self) -> None:
        """Drop all cached settings, because the metadata has changed without a `publish`."""
        self._by_topic.clear()
        self._flushes_transaction_log = None

    def compacted(self) -> list[tuple[str, int]]:
        """Return the partitions of all compacted topics whose settings are in the cache."""
        topics = self._image.topics
        return [
            (name, index)
            for name, settings in self._by_topic.items()
            if "compact" in settings.cleanup_policy and name in topics
            for index in topics[name].partitions
        ]

    def publish(self, delta: MetadataDelta) -> bool:
        """Drop the cached topic settings that a metadata change affects.

        Return whether the change includes a topic config, or a broker config that applies to this
        broker.
        """
        for name in delta.deleted_topics:
            self._forget(name)
        has_changed = False
        for kind, name in delta.changed_configs:
            if kind == TOPIC_RESOURCE:
                self._forget(name)
                has_changed = True
            elif kind == BROKER_RESOURCE and name in ("", str(self._node_id)):
                self.clear()
                has_changed = True
        return has_changed

    def _forget(self, topic: str) -> None:
        if topic == TRANSACTION_STATE_TOPIC:  # It decides whether the other topics flush markers.
            self.clear()
        self._by_topic.pop(topic, None)
