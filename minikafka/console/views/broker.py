"""The request handler that shows one broker with its log directories and configs."""

from http import HTTPStatus
from typing import Final

from minikafka.console.arguments import INT32_MAX, Arguments, Json, RequestError, long
from minikafka.console.views.cluster import describe_brokers
from minikafka.console.views.configs import config_rows
from minikafka.console.watching.query_cache import Query
from minikafka.console.watching.session import Session, describe_gaps
from minikafka.operations.health import is_full, is_nearly_full
from minikafka_client import ConfigSource, ErrorCode, LogDirDescription, ResourceType

_REPLICAS_A_SECOND: Final = 150
_NOT_DEFAULT: Final = (
    ConfigSource.DYNAMIC_BROKER_CONFIG,
    ConfigSource.DYNAMIC_DEFAULT_BROKER_CONFIG,
    ConfigSource.STATIC_BROKER_CONFIG,
)


async def single(session: Session, arguments: Arguments) -> Json:
    """Return a broker's state, log directories and configs. Only the broker itself can report its
    log directories and configs, so they are null if it does not respond.
    """
    node, topology = arguments.number("id", most=INT32_MAX), await session.topology()
    broker = next((b for b in describe_brokers(session, topology) if b["id"] == node), None)
    if broker is None:
        raise RequestError(f"There is no broker {node}.", HTTPStatus.NOT_FOUND)
    if broker["state"] != "up":
        missing = [f"Broker {node} is unavailable, so its log directories and configs are unknown."]
        return {"broker": broker, "directories": None, "configs": None, "missing": missing}

    async def ask() -> Json:
        survey = await session.survey()
        admin = survey.admin
        configs = await survey.try_request(
            "The configs",
            lambda ms: admin.describe_configs(ResourceType.BROKER, node, timeout_ms=ms),
        )
        directories = await survey.try_request(
            "The log directories", lambda ms: admin.describe_log_dirs(node, timeout_ms=ms)
        )
        return {
            "directories": None if directories is None else list(map(_directory, directories)),
            "configs": None if configs is None else config_rows(configs, *_NOT_DEFAULT),
            "missing": describe_gaps(survey.gaps),
        }

    ttl_s = max(4, topology.replica_counts[node] / _REPLICAS_A_SECOND)
    found = await session.cache.get(Query(("broker", node), ask, lambda _: ttl_s))
    return {"broker": broker} | found


def _directory(directory: LogDirDescription) -> Json:
    is_online = directory.error_code is ErrorCode.NONE
    size_bytes = sum(each.size_bytes for each in directory.replicas.values())
    return {
        "path": directory.path,
        "error": None if is_online else directory.error_code.name,
        "replicas": len({*directory.replicas, *directory.failed_replicas}) if is_online else None,
        "bytes": long(size_bytes) if is_online else None,
        "isFull": is_full(directory),
        "isNearlyFull": is_nearly_full(directory.total_bytes, directory.usable_bytes),
        "freeBytes": None if directory.usable_bytes < 0 else long(directory.usable_bytes),
        "totalBytes": None if directory.total_bytes < 0 else long(directory.total_bytes),
    }
