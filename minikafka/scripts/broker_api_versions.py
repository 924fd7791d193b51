"""Implements `kafka-broker-api-versions`, which prints the API versions of each broker and is often
used as a health check.

The script must fail quickly if no broker is running. It therefore uses the SDK's low-level
`Cluster` class instead of an admin client, which would keep retrying.
"""

from collections.abc import Sequence
from typing import Final

from minikafka.cli.connecting.running import run_async
from minikafka.cli.exits import OK, ToolError
from minikafka.protocol.apis import ADVERTISED_BROKER, ApiKey, valid_versions
from minikafka.protocol.messages.api_versions import ApiVersionsRequest, ApiVersionsResponse
from minikafka.protocol.messages.metadata import MetadataRequest, MetadataResponse
from minikafka.scripts.connecting import client_arguments
from minikafka.scripts.java import exception_text, message_of
from minikafka.scripts.options import CONNECTION, Options, Syntax
from minikafka_client import ClientError, NotConnected, Timeout
from minikafka_client.cluster import SOFTWARE, Cluster
from minikafka_client.config import ClientConfig

SYNTAX: Final = Syntax("Print the versions of the APIs that each broker supports.", CONNECTION)

_NAMES: Final = {int(key): key.name.title().replace("_", "") for key in ApiKey}
_RARELY_OFFERED: Final = {
    71: "GetTelemetrySubscriptions",
    72: "PushTelemetry",
    93: "StreamsGroupTopologyDescriptionUpdate",
    94: "UnregisterController",
}
"""The further APIs that Kafka's tool lists as UNSUPPORTED if a broker does not advertise them."""
_REQUEST_TIMEOUT_MS: Final = 5_000


def run(words: Sequence[str]) -> int:
    return run_async(print_api_versions(SYNTAX.parse(words)))


async def print_api_versions(options: Options) -> int:
    """Print the API versions that each broker supports. If no bootstrap server responds, raise
    ToolError without retrying.
    """
    bootstrap = options.require("bootstrap-server")
    arguments = client_arguments(options.get("command-config"))
    arguments.setdefault("request_timeout_ms", _REQUEST_TIMEOUT_MS)
    cluster = Cluster(ClientConfig.of(bootstrap, arguments))
    request = ApiVersionsRequest(
        client_software_name=SOFTWARE[0], client_software_version=SOFTWARE[1]
    )
    try:
        await _find_brokers(cluster)
        for node_id, host, port, rack in sorted(cluster.nodes.values()):
            try:
                text = _table(
                    await cluster.ask(node_id, request, ApiVersionsResponse, cluster.deadline())
                )
            except ClientError as error:
                text = f"ERROR: {exception_text(error)}"
            print(f"{host}:{port} (id: {node_id} rack: {rack or 'null'} isFenced: false) -> {text}")
    finally:
        await cluster.close()
    return OK


async def _find_brokers(cluster: Cluster) -> None:
    """Fetch the list of brokers, trying each bootstrap server once."""
    reasons = []
    for _ in cluster.config.bootstrap:
        try:
            await cluster.ask(None, MetadataRequest(), MetadataResponse, cluster.deadline())
        except (NotConnected, Timeout) as error:
            reasons.append(message_of(error))
        else:
            return await cluster.start(cluster.config.api_timeout_s)
    servers = ", ".join(
        f"{host}:{port} (id: {-number} rack: null isFenced: false)"
        for number, (host, port) in enumerate(cluster.config.bootstrap, 1)
    )
    raise ToolError(f"Request METADATA failed on brokers [{servers}]: {'; '.join(reasons)}")


def _table(answer: ApiVersionsResponse) -> str:
    names = _RARELY_OFFERED | _NAMES
    texts = dict.fromkeys((*map(int, ADVERTISED_BROKER), *_RARELY_OFFERED), "UNSUPPORTED")
    for each in answer.api_keys:
        texts[each.api_key] = _versions(each.api_key, each.min_version, each.max_version)
    lines = [f"\t{names.get(key, 'UNKNOWN')}({key}): {texts[key]}" for key in sorted(texts)]
    return "(\n" + ",\n".join(lines) + "\n)"


def _versions(key: int, first: int, last: int) -> str:
    offered = str(first) if first == last else f"{first} to {last}"
    if key not in _NAMES:
        return offered
    oldest, newest = valid_versions(key)
    if newest < first or oldest > last:
        return f"{offered} [unusable: node too {'new' if newest < first else 'old'}]"
    return f"{offered} [usable: {min(newest, last)}]"
