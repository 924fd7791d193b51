"""The admin client, which manages topics, configs, groups, transactions and security."""

import asyncio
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
from minikafka_client.cluster.lifetime import AsyncContext
from minikafka_client.config import CallOptions, ClientConfig
from minikafka_client.errors import Closed
from minikafka_client.observability.metrics import Metrics
from minikafka_client.options import accepts_aliases


class Admin(
    AsyncContext,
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
    """A client that inspects and manages a cluster. Use it as an async context manager.

        async with Admin("localhost:9092") as admin:
            await admin.create_topic(NewTopic("orders", 3), if_not_exists=True)
            print(await admin.list_topics())

    Every method retries after retriable errors until its `timeout_ms` expires. If a response is
    lost, the retry may find that the first attempt succeeded and fail with an error such as
    `TOPIC_ALREADY_EXISTS`.

    Besides the exceptions that it lists, every method that sends a request raises Closed if the
    client is not running, and AuthenticationError if a new connection fails to authenticate.

    Args:
        bootstrap: The brokers to contact first, as `"host:port"`, a comma-separated string or a
            list. A mapping of options such as `{"bootstrap.servers": ...}` is accepted too.
        to_controllers: Whether `bootstrap` names controller listeners instead of brokers (KIP-919).
            Use this to describe and alter the configs of a controller-only node. Controllers do
            not serve the requests about topic metadata, records and groups.
        **options: The connection, security and timeout options in `CallOptions`. The admin client
            never creates topics implicitly, so `allow_auto_create_topics` is ignored.

    Raises:
        ConfigError: An option is unknown or has an invalid value.
    """

    @accepts_aliases("admin")
    def __init__(
        self,
        bootstrap: str | Iterable[str],
        *,
        to_controllers: bool = False,
        **options: Unpack[CallOptions],
    ) -> None:
        named: CallOptions = {"client_id": "minikafka-admin", **options}
        fixed = {"allow_auto_create_topics": False, "to_controllers": to_controllers}
        self._config = ClientConfig.of(bootstrap, {**named, **fixed})
        self._metrics = Metrics()
        self._starting = asyncio.Lock()
        super().__init__()

    async def __aenter__(self) -> Self:
        await self.start()
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()

    async def start(self) -> None:
        """Connect to the cluster. Do nothing if the client is already running.

        Raises:
            Timeout: No broker responded within `connect_timeout_ms`.
            AuthenticationError: The TLS handshake or SASL authentication failed.
            Closed: Another task closed the client during the call.
        """
        async with self._starting:
            if not self._closed:
                return
            self._cluster = Cluster(self._config, self._metrics)
            try:
                await self._cluster.start(self._config.connect_timeout_s)
                if self._cluster.closed:
                    raise Closed("the admin client was closed while it was starting")
            except BaseException:
                await self._cluster.close()
                raise
            self._closed = False

    async def close(self) -> None:
        """Close all connections immediately, without waiting for pending responses."""
        if self._starting.locked() or not self._closed:
            self._closed = True
            await self._cluster.close()

    def metrics(self) -> dict[str, float]:
        """Return the client's metrics by name, with latencies in milliseconds.

        The metrics are listed in docs/reference/api/observability.md.
        """
        return self._metrics.snapshot()
