"""`kafka-cluster`, which prints the cluster's id and endpoints, and unregisters brokers."""

from collections.abc import Sequence
from typing import Final

from minikafka.cli.connecting.running import run_async
from minikafka.cli.exits import OK, ToolError, UsageError
from minikafka.scripts.admin import connected_admin
from minikafka.scripts.broker_api_versions import print_api_versions
from minikafka.scripts.java import exception_text
from minikafka.scripts.options import CONNECTION, CONTROLLER, Options, Syntax
from minikafka_client import ClientError, ClusterDescription

_COMMANDS: Final = ("cluster-id", "list-endpoints", "api-versions", "unregister")
SYNTAX: Final = Syntax(
    f"usage: kafka-cluster {{{','.join(_COMMANDS)}}} OPTIONS",
    {
        **CONNECTION,
        **CONTROLLER,
        "id ID": "the broker to unregister",
        "include-fenced-brokers": "also list the endpoints of fenced brokers",
    },
    {
        "b": "bootstrap-server",
        "C": "bootstrap-controller",
        "c": "command-config",
        "config": "command-config",
        "i": "id",
        "h": "help",
    },
)


def run(words: Sequence[str]) -> int:
    options, command = SYNTAX.parse(words), words[0]
    if command not in _COMMANDS:
        raise UsageError(f"{command} is not supported; choose from {', '.join(_COMMANDS)}")
    options.forbid("include-fenced-brokers", "bootstrap-controller")
    if command == "unregister":
        options.require("id")
    if command != "api-versions":
        return run_async(_execute(command, options))
    if "bootstrap-controller" in options:
        raise UsageError("--bootstrap-controller is not supported with api-versions")
    return run_async(print_api_versions(options))


async def _execute(command: str, options: Options) -> int:
    try:
        async with connected_admin(options) as admin:
            if command == "unregister":
                await admin.unregister_broker(options.integer("id"))
                print(f"Broker {options.integer('id')} is no longer registered.")
                return OK
            found = await admin.describe_cluster(include_fenced="include-fenced-brokers" in options)
    except ClientError as error:
        raise ToolError(exception_text(error)) from error
    if command == "cluster-id":
        print(f"Cluster ID: {found.cluster_id}")
    else:
        _print_endpoints(found, of_controllers="bootstrap-controller" in options)
    return OK


def _print_endpoints(cluster: ClusterDescription, *, of_controllers: bool) -> None:
    nodes = sorted(cluster.nodes)
    host_width = max((len(node.host) for node in nodes), default=100)
    rack_width = max((len(node.rack) for node in nodes if node.rack), default=10)
    rows: list[tuple[object, str, object, str, str, str]] = [
        ("ID", "HOST", "PORT", "RACK", "STATE", "ENDPOINT_TYPE")
    ]
    for node_id, host, port, rack in nodes:
        state = "fenced" if node_id in cluster.fenced_ids else "unfenced"
        kind = "controller" if of_controllers else "broker"
        rows.append((node_id, host, port, rack or "null", state, kind))
    for row in rows:
        address = f"{row[0]:<10} {row[1]:<{host_width}} {row[2]:<10} {row[3]:<{rack_width}}"
        print(address, *([] if of_controllers else [f"{row[4]:<10}"]), f"{row[5]:<15}")
