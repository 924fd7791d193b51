"""The admin client: topics, partitions, configs, records, offsets, groups, transactions, security.

    async with Admin("localhost:9092") as admin:
        await admin.create_topic(NewTopic("orders", partitions=12))

Every call tries again after retriable errors until its timeout, `api_timeout_ms` unless it is given
its own. What the broker refuses is raised as BrokerError. A call after a lost answer may be told
that its work is done already (TOPIC_ALREADY_EXISTS): the first attempt was carried out.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Self, Unpack

from minikafka_client.admin.acls import AclAdmin
from minikafka_client.admin.cluster import ClusterAdmin
from minikafka_client.admin.configs import ConfigAdmin
from minikafka_client.admin.groups import GroupAdmin
from minikafka_client.admin.logs import LogAdmin
from minikafka_client.admin.many_groups import ManyGroupsAdmin
from minikafka_client.admin.partitions import PartitionAdmin
from minikafka_client.admin.replicas import ReplicaAdmin
from minikafka_client.admin.share_groups import ShareGroupAdmin
from minikafka_client.admin.streams_groups import StreamsGroupAdmin
from minikafka_client.admin.topics import TopicAdmin
from minikafka_client.admin.transactions import TransactionAdmin
from minikafka_client.admin.users import UserAdmin
from minikafka_client.cluster import Cluster
from minikafka_client.config import CallOptions, ClientConfig
from minikafka_client.observability.metrics import Metrics
from minikafka_client.options import accepts_aliases


class Admin(
    TopicAdmin,
    PartitionAdmin,
    ReplicaAdmin,
    LogAdmin,
    ConfigAdmin,
    GroupAdmin,
    ManyGroupsAdmin,
    ShareGroupAdmin,
    StreamsGroupAdmin,
    TransactionAdmin,
    ClusterAdmin,
    AclAdmin,
    UserAdmin,
):
    """An admin client; use it as an async context manager. Durations are in ms."""

    @accepts_aliases("admin")
    def __init__(self, bootstrap: str | Iterable[str], **options: Unpack[CallOptions]) -> None:
        named: CallOptions = {"client_id": "minikafka-admin", **options}
        self._config = ClientConfig.of(bootstrap, {**named, "allow_auto_create_topics": False})
        self._metrics = Metrics()
        super().__init__()

    async def __aenter__(self) -> Self:
        await self.start()
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()

    async def start(self) -> None:
        """Connect, within `connect_timeout_ms`. Raises Timeout, AuthenticationError."""
        if not self._closed:
            return
        self._cluster = Cluster(self._config, self._metrics)
        try:
            await self._cluster.start(self._config.connect_timeout_s)
        except BaseException:
            await self._cluster.close()
            raise
        self._closed = False

    async def close(self) -> None:
        """Disconnect; takes no time."""
        if not self._closed:
            self._closed = True
            await self._cluster.close()

    def metrics(self) -> dict[str, float]:
        """Counters and latencies (ms) by name; see docs/client/observability.md."""
        return self._metrics.snapshot()
