"""Extends `ShareConsumer` with the internal methods that `ShareService` needs."""

from collections.abc import Iterable
from dataclasses import replace
from typing import Any, Final

from minikafka_client.errors import AuthorizationError
from minikafka_client.fetched import TopicPartition
from minikafka_client.offsets import LATEST, FoundOffset, try_list_offsets
from minikafka_client.share import ShareConsumer
from minikafka_client.share.group_configs import DELIVERY_LIMIT, ISOLATION
from minikafka_client.share.settings import DeliveryPolicy

_WINDOW: Final = "share.partition.max.record.locks"
_DEFAULT_WINDOW: Final = 2000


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
        await self._read_configs(self._open.cluster.startup_deadline())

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
