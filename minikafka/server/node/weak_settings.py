"""Logs the settings with which a node is less safe than it is by default."""

import logging

from minikafka.server.metadata.image import TOPIC_RESOURCE, MetadataImage
from minikafka.server.settings.broker import BrokerSettings
from minikafka.server.settings.safeguards import (
    BROKER_FLUSH_COUNT,
    TOPIC_FLUSH_COUNT,
    UNFLUSHED,
    describe_emulation,
    flushes_late,
)
from minikafka.text.wording import some_of

logger = logging.getLogger("minikafka.settings")


def log_weak_settings(settings: BrokerSettings, image: MetadataImage) -> None:
    """Name the weak settings of a node that has started. `settings` has its dynamic configs."""
    if settings.minikafka_emulate_kafka:
        logger.info("%s", describe_emulation(settings))
    elif settings.is_broker:
        _warn_of_weak_flushing(settings, image)


def _warn_of_weak_flushing(settings: BrokerSettings, image: MetadataImage) -> None:
    if (count := settings.log_flush_interval_messages) > 1:
        logger.warning(
            "%s is %d, so %s. Remove the setting to flush before each acknowledgement",
            BROKER_FLUSH_COUNT,
            count,
            UNFLUSHED,
        )
    weak = [
        name
        for (kind, name), configs in image.configs.items()
        if kind == TOPIC_RESOURCE and flushes_late(configs)
    ]
    if weak:
        logger.warning(
            "these topics set %s above 1, so %s: %s", TOPIC_FLUSH_COUNT, UNFLUSHED, some_of(weak)
        )
