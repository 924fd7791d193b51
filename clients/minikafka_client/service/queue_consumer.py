"""Extends `ShareConsumer` with the internal methods that `ShareService` needs."""

from __future__ import annotations

import asyncio
import contextlib
import logging
from collections.abc import Iterable, Mapping
from dataclasses import replace
from typing import Any, Final

from minikafka.protocol.messages.fetch import (
    FetchPartition,
    FetchRequest,
    FetchResponse,
    FetchTopic,
)
from minikafka.records.batch import walk
from minikafka.records.compression import Codec, compress
from minikafka.records.errors import CorruptRecordError, MissingExtraError
from minikafka_client.cluster import Cluster
from minikafka_client.errors import AuthorizationError, ClientError, ConfigError
from minikafka_client.fetched import TopicPartition, by_topic
from minikafka_client.offsets import LATEST, FoundOffset, try_list_offsets
from minikafka_client.share import ShareConsumer
from minikafka_client.share.group_configs import DELIVERY_LIMIT, ISOLATION
from minikafka_client.share.settings import DeliveryPolicy

logger = logging.getLogger(__name__)

_WINDOW: Final = "share.partition.max.record.locks"
_DEFAULT_WINDOW: Final = 2000
_LOOKUP_TIMEOUT_S: Final = 5.0
_PEEK_BYTES: Final = 1 << 20
_PEEK_TOTAL_BYTES: Final = 50 << 20
_NAMES_AT_MOST: Final = 12
"""The last version of Fetch that identifies topics by name."""


class QueueConsumer(ShareConsumer[bytes, bytes]):
    """The share consumer of a `ShareService`. It also reads the group's configs, such as the
    delivery limit.

    For an offset that cannot be decoded, it returns an `UnreadableRecord` instead of releasing the
    offset, so that the service can write a dead letter before the deliveries run out.
    """

    limit: int | None = None
    """The group's delivery limit as of the last `refresh_configs`, or None if it is unknown."""
    window = _DEFAULT_WINDOW
    """How many records the group may read beyond a partition's oldest unfinished record."""
    config_refusal: AuthorizationError | None = None
    _isolation_level = 0

    def __init__(
        self, bootstrap: str | list[str], *topics: str, policy: DeliveryPolicy, **options: Any
    ) -> None:
        super().__init__(bootstrap, *topics, **options)
        self._settings = replace(self._settings, policy=policy)

    async def start(self) -> None:
        await super().start()
        deadline = self._open.cluster.startup_deadline()
        await self._read_configs(deadline)
        await self._check_codecs(deadline)

    async def refresh_configs(self) -> None:
        await self._read_configs(self._open.cluster.deadline())

    async def _read_configs(self, deadline: float) -> None:
        runtime, keys = self._open, [DELIVERY_LIMIT, _WINDOW, ISOLATION]
        if self.config_refusal is None:
            try:
                configs = await runtime.worker.configs.read(keys, deadline)
            except AuthorizationError as error:
                self.config_refusal = error
                return
            self.limit = int(configs[DELIVERY_LIMIT]) if DELIVERY_LIMIT in configs else None
            self.window = int(configs.get(_WINDOW, _DEFAULT_WINDOW))
            self._isolation_level = int(configs.get(ISOLATION) == "read_committed")

    def empty_since(self, since: float) -> set[TopicPartition]:
        """Return the partitions whose latest fetch returned no records and ended at or after the
        time `since`.
        """
        empty_at = self._open.worker.empty_at
        return {each.topic_partition for each, at in empty_at.items() if at >= since}

    async def end_offsets(self, partitions: Iterable[TopicPartition]) -> dict[TopicPartition, int]:
        """Return the end offset of each partition under the group's isolation level. Partitions
        whose lookup fails are omitted.
        """
        cluster = self._open.cluster
        asked = dict.fromkeys(partitions, LATEST)
        found = await try_list_offsets(cluster, asked, cluster.deadline(), self._isolation_level)
        return {key: each.offset for key, each in found.items() if isinstance(each, FoundOffset)}

    async def _check_codecs(self, deadline: float) -> None:
        """Raise ConfigError if the group's oldest unfinished records are compressed with a codec
        that is not installed.

        The check uses Fetch rather than ShareFetch, so it does not count as a delivery, however
        often the failing process is restarted. Partitions that cannot be checked in time are
        skipped.
        """
        if not (missing := _missing_codecs()):
            return
        cluster, by_leader = self._open.cluster, dict[int, dict[TopicPartition, int]]()
        try:
            backlog = await self.backlog(1000 * min(_LOOKUP_TIMEOUT_S, cluster.remaining(deadline)))
        except ClientError as error:
            logger.debug(
                "could not check whether the records that the share group has yet to process use "
                "a compression codec that is not installed: %s",
                error,
            )
            return
        for partition, (start_offset, lag) in backlog.items():
            if lag and start_offset is not None and (leader := cluster.leader(*partition)) >= 0:
                by_leader.setdefault(leader, {})[partition] = start_offset
        deadline = min(deadline, cluster.deadline(_LOOKUP_TIMEOUT_S))
        peeks = (
            _peek(cluster, leader, offsets, missing, deadline)
            for leader, offsets in by_leader.items()
        )
        for problem in await asyncio.gather(*peeks):
            if problem is not None:
                raise ConfigError(problem)


async def _peek(
    cluster: Cluster,
    leader: int,
    offsets: Mapping[TopicPartition, int],
    missing: Mapping[int, str],
    deadline: float,
) -> str | None:
    """Fetch the batches at `offsets` from a leader, and return an error message if one of them uses
    a compression codec in `missing`. Otherwise, or if the fetch fails, return None.
    """
    topics = [
        FetchTopic(
            topic=topic,
            partitions=[
                FetchPartition(
                    partition=index,
                    fetch_offset=offsets[TopicPartition(topic, index)],
                    partition_max_bytes=_PEEK_BYTES,
                )
                for index in indexes
            ],
        )
        for topic, indexes in by_topic(offsets).items()
    ]
    request = FetchRequest(topics=topics, max_bytes=_PEEK_TOTAL_BYTES)
    with contextlib.suppress(ClientError, CorruptRecordError):
        answer = await cluster.ask(leader, request, FetchResponse, deadline, at_most=_NAMES_AT_MOST)
        for topic in answer.responses:
            for data in topic.partitions:
                # Decoded records are always bytes.
                for _, header in walk(data.records or b""):  # type: ignore[arg-type]
                    if (reason := missing.get(header.codec)) is not None:
                        where = f"{topic.topic}-{data.partition_index}"
                        return f"{where} at offset {header.base_offset}: {reason}"
    return None


def _missing_codecs() -> dict[int, str]:
    """Return the error message for each compression codec that is not installed."""
    missing: dict[int, str] = {}
    for codec in Codec:
        try:
            compress(codec, b"")
        except MissingExtraError as error:
            missing[codec] = str(error)
    return missing
