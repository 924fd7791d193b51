"""The cluster that a real-time measurement runs on: local processes or an existing cluster."""

from collections.abc import AsyncIterator, Awaitable, Mapping, Sequence
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import dataclass
from typing import Any, Final

from minikafka.experiments.errors import ExperimentError
from minikafka.experiments.experiment import Options
from minikafka.experiments.lab.background import uninterrupted
from minikafka.experiments.lab.processes import local_brokers
from minikafka.protocol.errors import ErrorCode
from minikafka.runtime.entropy import random_source
from minikafka_client import Admin, BrokerError, ClientError, Consumer, NewTopic, Producer

_PREFIX: Final = "minikafka-bench-"
_GRACE_S: Final = 10
_MAX_PARTITIONS_PER_REQUEST: Final = 5_000
"""The maximum number of partitions to create in one request.

A controller allows at most 10,000 metadata records per operation.
"""
_ALREADY_GONE: Final = (ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, ErrorCode.GROUP_ID_NOT_FOUND)
_TOPIC_DEFAULTS: Final = {
    "min.insync.replicas": "1",
    "max.message.bytes": "1048588",
    "cleanup.policy": "delete",
    "compression.type": "producer",
}
"""Kafka's default topic settings, which the load generators rely on.

They are set on each topic explicitly, because an existing cluster may have other defaults.
"""
_DELETE_FILES_IMMEDIATELY: Final = {"log.segment.delete.delay.ms": "0"}


@dataclass(frozen=True)
class Target:
    """A running cluster on which an experiment takes measurements in real time.

    `pids` holds the brokers' process ids. It is empty for an existing cluster, and on systems other
    than Linux.
    """

    bootstrap: str
    client_options: Mapping[str, Any]
    admin: Admin
    broker_ids: Sequence[int]
    pids: Sequence[int]

    @asynccontextmanager
    async def producer(self, **options: Any) -> AsyncIterator[Producer]:
        """Yield a running producer.

        If any record could not be delivered, raise the first delivery error when the block exits.
        """
        failures: list[ClientError] = []

        def note(topic: str, partition: int, record_count: int, failure: ClientError) -> None:
            failures.append(failure)

        options = {**self.client_options, "on_failure": note, **options}
        async with Producer(self.bootstrap, **options) as producer:
            yield producer
        if failures:
            raise failures[0]

    def consumer(self, topic: str, **options: Any) -> Consumer:
        """Return an unstarted consumer of `topic`, which by default reads every record."""
        everything = {"start": "earliest", "isolation_level": "read_uncommitted"}
        options = {**self.client_options, **everything, **options}
        return Consumer(self.bootstrap, topic, **options)

    @asynccontextmanager
    async def topic(
        self, partitions: int = 1, replicas: int = 1, configs: Mapping[str, str] | None = None
    ) -> AsyncIterator[str]:
        """Create a uniquely named topic, yield its name, and delete it after the block."""
        name = _unique_name()
        configs = {**_TOPIC_DEFAULTS, **(configs or {})}
        try:
            # If Ctrl-C abandoned the request, the topic could appear after its deletion.
            topic = NewTopic(name, min(partitions, _MAX_PARTITIONS_PER_REQUEST), replicas, configs)
            await uninterrupted(self.admin.create_topic(topic), _GRACE_S)
            if partitions > _MAX_PARTITIONS_PER_REQUEST:
                await self.admin.create_partitions(name, partitions)
            yield name
        finally:
            await _clean_up(f"topic {name}", self.admin.delete_topic(name))

    @asynccontextmanager
    async def group(self) -> AsyncIterator[str]:
        """Yield a unique group id, and delete the group after the block."""
        name = _unique_name()
        try:
            yield name
        finally:
            await _clean_up(f"group {name}", self.admin.delete_group(name))

    async def stored_bytes(self, topic: str) -> int:
        """Return the total size of all replicas of a topic, in bytes."""
        return sum(
            [
                replica.size_bytes
                for broker_id in self.broker_ids
                for directory in await self.admin.describe_log_dirs(broker_id)
                for partition, replica in directory.replicas.items()
                if partition.topic == topic
            ]
        )


@asynccontextmanager
async def open_target(
    options: Options, brokers: int = 1, settings: Mapping[str, str] | None = None
) -> AsyncIterator[Target]:
    """Yield a connection to the cluster that an experiment measures.

    If `options.bootstrap` is None, start `brokers` local brokers with `settings` for the duration
    of the `with` block. Otherwise use the existing cluster at that address.
    """
    async with AsyncExitStack() as stack:
        bootstrap, pids = options.bootstrap, list[int]()
        if bootstrap is None:
            processes = local_brokers(brokers, {**_DELETE_FILES_IMMEDIATELY, **(settings or {})})
            bootstrap, pids = await stack.enter_async_context(processes)
        admin = await stack.enter_async_context(Admin(bootstrap, **options.client_options))
        broker_ids = list(range(1, brokers + 1))
        if options.bootstrap is not None:
            broker_ids = [node.node_id for node in (await admin.describe_cluster()).nodes]
        yield Target(bootstrap, options.client_options, admin, broker_ids, pids)


async def require_topic_deletion(admin: Admin) -> None:
    """Raise `ExperimentError` if the cluster does not allow this client to delete topics."""
    try:
        await _delete(admin.delete_topic(_unique_name()))
    except BrokerError as error:
        raise ExperimentError(
            "no experiment was run, because temporary topics could not be deleted from this "
            f"cluster: {error}"
        ) from error


def _unique_name() -> str:
    return f"{_PREFIX}{random_source().getrandbits(64):016x}"


async def _clean_up(what: str, deletion: Awaitable[object]) -> None:
    try:
        await uninterrupted(_delete(deletion), _GRACE_S)
    except (ClientError, TimeoutError) as error:
        raise ExperimentError(f"{what} could not be deleted: {error}") from error


async def _delete(deletion: Awaitable[object]) -> None:
    try:
        await deletion
    except BrokerError as error:
        if error.code not in _ALREADY_GONE:
            raise
