"""`kafka-metadata-quorum`, which describes the metadata quorum and changes its voters (KIP-853)."""

import json
from argparse import ArgumentParser, Namespace
from collections.abc import Mapping, Sequence
from contextlib import AbstractAsyncContextManager, closing
from typing import Final
from uuid import UUID

from minikafka.cli.connecting.client_configs import ADMIN
from minikafka.cli.connecting.running import run_async
from minikafka.cli.exits import OK, ToolError, UsageError
from minikafka.cli.notation.node_files import controller_listeners, read_node_settings
from minikafka.operations import Survey
from minikafka.operations.errors import OperationError
from minikafka.operations.voters import plan_voter_removal, remove_voter
from minikafka.protocol.ids import parse_uuid, uuid_text
from minikafka.protocol.types import ZERO_UUID
from minikafka.runtime.clock import WallClock
from minikafka.runtime.disk.local_disk import LocalDisk
from minikafka.scripts.admin import Listeners, ScriptAdmin, connected_admin
from minikafka.scripts.connecting import file_properties
from minikafka.scripts.java import exception_text
from minikafka.scripts.options import Options
from minikafka.server.log.directories.directory import LogDirectory
from minikafka.server.log.errors import LogDirectoryError
from minikafka_client import ClientError, QuorumDescription, QuorumReplica

_COLUMNS: Final = (
    *("NodeId", "DirectoryId", "LogEndOffset", "Lag"),
    *("LastFetchTimestamp", "LastCaughtUpTimestamp", "Status"),
)
_SERVER_SECURITY: Final = (
    *("sasl.enabled.", "sasl.mechanism.", "sasl.server."),
    *("ssl.allow.", "ssl.client.", "ssl.principal."),
)
"""The prefixes of the TLS and SASL settings that only a node has."""


def _parser() -> ArgumentParser:
    parser = ArgumentParser(
        "kafka-metadata-quorum", description="Describe the metadata quorum, or change its voters."
    )
    where = parser.add_mutually_exclusive_group(required=True)
    where.add_argument("--bootstrap-server", metavar="HOST:PORT", help="brokers to connect to")
    where.add_argument("--bootstrap-controller", metavar="HOST:PORT", help="or controllers")
    parser.add_argument(
        "--command-config",
        metavar="FILE",
        help="a client properties file; for add-controller, also the new controller's settings",
    )
    actions = parser.add_subparsers(dest="command", required=True)
    describe = actions.add_parser("describe", help="describe the quorum")
    view = describe.add_mutually_exclusive_group(required=True)
    view.add_argument("--status", action="store_true", help="print a summary")
    view.add_argument("--replication", action="store_true", help="print each node's progress")
    describe.add_argument("--human-readable", action="store_true", help="print times as ages")
    describe.set_defaults(action=_describe)
    add = actions.add_parser("add-controller", help="make a running controller a voter")
    remove = actions.add_parser("remove-controller", help="remove a voter")
    remove.add_argument("--controller-id", "-i", type=int, required=True, metavar="ID")
    remove.add_argument("--controller-directory-id", "-d", required=True, metavar="ID")
    remove.add_argument("--unregister", action="store_true", help="also remove its registration")
    for each, action in ((add, _add), (remove, _remove)):
        each.add_argument("--dry-run", action="store_true", help="only print the change")
        each.set_defaults(action=action)
    return parser


def run(words: Sequence[str]) -> int:
    return run_async(_execute(_parser().parse_args(words)))


async def _execute(options: Namespace) -> int:
    try:
        await options.action(options)
    except ClientError as error:
        raise ToolError(exception_text(error)) from error
    except (OperationError, LogDirectoryError) as error:
        raise ToolError(str(error)) from error
    return OK


def _connected(options: Namespace) -> AbstractAsyncContextManager[ScriptAdmin]:
    given = [
        ("bootstrap-server", options.bootstrap_server),
        ("bootstrap-controller", options.bootstrap_controller),
    ]
    settings = file_properties(options.command_config)
    if "process.roles" in settings:
        given += [("command-property", each) for each in _client_properties(settings)]
    else:
        given.append(("command-config", options.command_config))
    return connected_admin(Options([each for each in given if each[1] is not None]))


def _client_properties(settings: Mapping[str, str]) -> list[str]:
    """Return those settings in a node's file that Java's admin client would use."""
    layers = settings.get("security.protocol", "").strip().lower().split("_")
    security = ("security.protocol", *(f"{each}." for each in ("sasl", "ssl") if each in layers))
    return [
        f"{key}={value}"
        for key, value in settings.items()
        if key in ADMIN or (key.startswith(security) and not key.startswith(_SERVER_SECURITY))
    ]


# --- describe


async def _describe(options: Namespace) -> None:
    if options.status and options.human_readable:
        raise UsageError("The option --human-readable is only supported along with --replication")
    async with _connected(options) as admin:
        quorum = await admin.describe_quorum()
        if options.status:
            cluster = await admin.describe_cluster()
            _print_status(cluster.cluster_id, quorum, await admin.voter_listeners())
        else:
            _print_replication(quorum, as_ages=options.human_readable)


def _leader(quorum: QuorumDescription) -> QuorumReplica:
    # A leader that is removing itself is already an observer.
    for replica in (*quorum.voters, *quorum.observers):
        if replica.replica_id == quorum.leader_id:
            return replica
    raise ToolError(f"the leader {quorum.leader_id} is leaving the quorum; try again")


def _print_status(
    cluster_id: str, quorum: QuorumDescription, listeners: Mapping[int, Listeners]
) -> None:
    def described(replica: QuorumReplica) -> dict[str, object]:
        found: dict[str, object] = {"id": replica.replica_id}
        if replica.directory_id != ZERO_UUID:
            found["directoryId"] = uuid_text(replica.directory_id)
        if own := listeners.get(replica.replica_id):
            found["endpoints"] = _endpoints(own)
        return found

    leader, slowest = _leader(quorum), min(quorum.voters, key=lambda each: each.log_end_offset)
    times = leader.last_caught_up_ms, slowest.last_caught_up_ms
    for title, value in {
        "ClusterId:": cluster_id,
        "LeaderId:": quorum.leader_id,
        "LeaderEpoch:": quorum.leader_epoch,
        "HighWatermark:": quorum.high_watermark,
        "MaxFollowerLag:": leader.log_end_offset - slowest.log_end_offset,
        "MaxFollowerLagTimeMs:": -1 if -1 in times else times[0] - times[1],
        "CurrentVoters:": json.dumps(list(map(described, quorum.voters))),
        "CurrentObservers:": json.dumps(list(map(described, quorum.observers))),
    }.items():
        print(f"{title:<24}{value}")


def _print_replication(quorum: QuorumDescription, *, as_ages: bool) -> None:
    leader, now_ms = _leader(quorum), WallClock().now_ms()

    def row(replica: QuorumReplica, status: str) -> list[str]:
        node_id, end, *times = replica
        shown = [f"{now_ms - ms} ms ago" if as_ages and ms >= 0 else ms for ms in times]
        cells = node_id, uuid_text(replica.directory_id), end, leader.log_end_offset - end, *shown
        return [*map(str, cells), status]

    rows = [list(_COLUMNS), row(leader, "Leader")]
    for status, replicas in (("Follower", quorum.voters), ("Observer", quorum.observers)):
        rows += [row(each, status) for each in replicas if each is not leader]
    widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
    for cells in rows:
        print("".join(f"{cell:<{width}}\t" for cell, width in zip(cells, widths, strict=True)))


def _endpoints(listeners: Listeners) -> list[str]:
    return [
        f"{name}://[{host}]:{port}" if ":" in host else f"{name}://{host}:{port}"
        for name, (host, port) in listeners.items()
    ]


# --- voters


async def _add(options: Namespace) -> None:
    if options.command_config is None:
        raise UsageError("add-controller needs the new controller's settings in --command-config")
    settings = read_node_settings(options.command_config)
    listeners = controller_listeners(settings)
    directory_id = _stored_directory_id(settings.metadata_directory)
    if not options.dry_run:
        async with _connected(options) as admin:
            await admin.add_raft_voter(settings.node_id, directory_id, listeners)
    print(
        "DRY RUN of adding" if options.dry_run else "Added",
        f"controller {settings.node_id} with directory id {uuid_text(directory_id)}",
        f"and endpoints: {', '.join(_endpoints(listeners))}",
    )


def _stored_directory_id(path: str) -> UUID:
    with closing(LocalDisk()) as disk:
        meta = LogDirectory.read_meta(disk, path)
    if meta is None or meta.directory_id is None:
        raise ToolError(f"Unable to read meta.properties from {path}")
    return meta.directory_id


async def _remove(options: Namespace) -> None:
    node_id = options.controller_id
    if node_id < 0:
        raise UsageError(f"Invalid negative --controller-id: {node_id}")
    try:
        directory_id = parse_uuid(options.controller_directory_id)
    except ValueError as error:
        raise UsageError(f"Failed to parse --controller-directory-id: {error}") from None
    controller = f"KRaft controller {node_id}"
    voter = f"{controller} with directory id {uuid_text(directory_id)}"
    if options.dry_run:
        print(f"DRY RUN of removing {voter}")
        if options.unregister:
            print(f"DRY RUN of unregistering {controller}")
        return
    async with _connected(options) as admin:
        survey = Survey(admin)
        planned, _ = await plan_voter_removal(survey, node_id)
        if planned.directory_id == directory_id:
            await remove_voter(survey, planned)
        else:  # The controller reports the wrong directory id, as it does to Kafka's tool.
            await admin.remove_raft_voter(node_id, directory_id)
        print(f"Removed {voter}")
        if options.unregister:
            await admin.unregister_controller(node_id)
            print(f"Unregistered {controller}")
