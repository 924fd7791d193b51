"""Implements `minikafka storage`, which formats a node's directories as kafka-storage does.

Both minikafka and Apache Kafka can start on directories that either tool formatted. A single-node
minikafka cluster does not need this command, because the node formats empty directories at startup.
"""

from __future__ import annotations

import sys
from argparse import Namespace
from collections.abc import Iterable
from pathlib import Path
from typing import Final, NamedTuple
from uuid import UUID

from minikafka.cli.commands.storage.feature_lookup import feature_dependencies, version_mapping
from minikafka.cli.commands.storage.initial_credentials import initial_credentials
from minikafka.cli.commands.storage.initial_features import check_kraft_version, initial_levels
from minikafka.cli.commands.storage.releases import release_name
from minikafka.cli.commands.storage.repair import repair
from minikafka.cli.exits import FAILED, OK, ToolError, UsageError
from minikafka.cli.notation.node_files import read_node_settings
from minikafka.cli.terminal.output import print_json
from minikafka.protocol.records.metadata.feature_level_record import FeatureLevelRecord
from minikafka.protocol.records.metadata.user_scram_credential_record import (
    UserScramCredentialRecord,
)
from minikafka.protocol.scram import SCRAM_BY_NUMBER
from minikafka.runtime.clock import WallClock
from minikafka.runtime.entropy import random_source, random_uuid
from minikafka.runtime.local_disk import LocalDisk
from minikafka.server.log.directories.directory import LogDirectory
from minikafka.server.log.errors import LogDirectoryError
from minikafka.server.log.formats.checkpoints import MetaProperties, parse_uuid, uuid_text
from minikafka.server.metadata.features import METADATA_VERSION
from minikafka.server.metadata.record_types import MetadataRecord
from minikafka.server.raft_core.voters import Voter, VoterSet
from minikafka.server.raft_runtime.storage import (
    DYNAMIC_KRAFT_VERSION,
    FirstMetadata,
    StorageError,
    format_directory,
    own_voter,
)
from minikafka.server.settings.broker import BrokerSettings
from minikafka.server.settings.keys.listeners import parse_host_and_port

_VOTERS_KNOWN: Final = (
    "You cannot specify controller.quorum.voters and format the node with --initial-controllers or "
    "--standalone. If you want to use dynamic quorum, please remove controller.quorum.voters and "
    "specify controller.quorum.bootstrap.servers instead."
)
_VOTERS_UNKNOWN: Final = (
    "Because controller.quorum.voters is not set on this controller, you must specify one of the "
    "following: --standalone, --initial-controllers, or --no-initial-controllers."
)


def run(options: Namespace) -> int:
    if options.action == "random-uuid":
        sys.stdout.write(uuid_text(random_uuid(random_source())) + "\n")
        return OK
    if options.action == "version-mapping":
        return _print_lines(version_mapping(options.release_version))
    if options.action == "feature-dependencies":
        return _print_lines(feature_dependencies(options.features))
    if options.action == "info":
        return _info(read_node_settings(options.config), as_json=options.json)
    try:
        if options.action == "repair":
            return repair(_paths_to_repair(options), options)
        return _format(read_node_settings(options.config), options)
    except (StorageError, LogDirectoryError) as error:
        raise ToolError(str(error)) from error


def _paths_to_repair(options: Namespace) -> list[str]:
    if bool(options.paths) == bool(options.config):
        raise UsageError("specify either directories or the node's server.properties (-c)")
    return list(options.paths or read_node_settings(options.config).log_dirs)


def _print_lines(lines: Iterable[str]) -> int:
    for line in lines:
        sys.stdout.write(f"{line}\n")
    return OK


# --- format


def _format(settings: BrokerSettings, options: Namespace) -> int:
    if not options.cluster_id.strip() or "\n" in options.cluster_id:
        raise UsageError("--cluster-id must be a non-empty, single-line id")
    levels = initial_levels(options.release_version, options.features)
    dynamic = options.standalone or options.initial_controllers or options.no_initial_controllers
    _check_quorum(settings, options)
    check_kraft_version(levels, dynamic=bool(dynamic))
    first = _InitialMetadata(
        levels,
        initial_credentials(options.credentials, levels[METADATA_VERSION], random_source()),
        _initial_voters(settings, options.initial_controllers),
    )
    disk = LocalDisk()
    try:
        return _format_directories(settings, options, first, disk)
    finally:
        disk.close()


class _InitialMetadata(NamedTuple):
    """The initial metadata of a new cluster, as given by the command-line options."""

    levels: dict[str, int]
    credentials: list[UserScramCredentialRecord]
    voters: VoterSet | None

    def records(self) -> list[MetadataRecord]:
        levels = self.levels.items()
        features = [FeatureLevelRecord(name=name, feature_level=level) for name, level in levels]
        return [*features, *self.credentials]

    def __str__(self) -> str:
        """Describe the initial feature levels and SCRAM users, without revealing the users' SCRAM
        keys.
        """
        shown = [f"{name}={level}" for name, level in self.levels.items()]
        shown += [f"{SCRAM_BY_NUMBER[c.mechanism].name} of {c.name}" for c in self.credentials]
        return ", ".join(shown)


def _format_directories(
    settings: BrokerSettings, options: Namespace, first: _InitialMetadata, disk: LocalDisk
) -> int:
    metadata_directory, paths = settings.metadata_directory, settings.directories
    fresh = [path for path in paths if not _is_formatted(settings, options, disk, path)]
    if not fresh:
        sys.stdout.write("All of the log directories are already formatted.\n")
        return OK
    release = release_name(first.levels[METADATA_VERSION])
    sys.stdout.write(f"Bootstrap metadata: {first}\n")
    random, wall_ms = random_source(), WallClock().now_ms()
    for path in fresh:
        directory_id, voters = random_uuid(random), None
        what = "data directory"
        if path == metadata_directory:
            directory_id = _own_directory(settings, first.voters) or directory_id
            voters = first.voters
            if options.standalone:
                voters = VoterSet([own_voter(settings, directory_id)])
            what = _metadata_directory_kind(settings, voters)
        sys.stdout.write(f"Formatting {what} {path} with metadata.version {release}.\n")
        meta = MetaProperties(settings.node_id, options.cluster_id, directory_id)
        format_directory(disk, path, meta, FirstMetadata(first.records(), voters, wall_ms))
    return OK


def _is_formatted(settings: BrokerSettings, options: Namespace, disk: LocalDisk, path: str) -> bool:
    """Return whether the directory is already formatted.

    Raises ToolError if the directory belongs to another cluster or node, or if it is formatted and
    `--ignore-formatted` was not given.
    """
    meta = LogDirectory.read_meta(disk, path)
    if meta is None:
        return False
    for key, expected, found in (
        ("cluster.id", options.cluster_id, meta.cluster_id),
        ("node.id", settings.node_id, meta.node_id),
    ):
        if expected != found:
            raise ToolError(
                f"Invalid {key} in: {path}/meta.properties. Expected {expected}, but read {found}"
            )
    if not options.ignore_formatted:
        raise ToolError(
            f"Log directory {path} is already formatted. Use --ignore-formatted to ignore this "
            "directory and format the others."
        )
    return True


def _check_quorum(settings: BrokerSettings, options: Namespace) -> None:
    """Raise ToolError if `--standalone`, `--initial-controllers` or `--no-initial-controllers`
    contradicts the node's settings, or if a controller without `controller.quorum.voters` is
    formatted with none of these options.
    """
    if settings.controller_quorum_voters:
        if options.standalone or options.initial_controllers:
            raise ToolError(_VOTERS_KNOWN)
    elif not settings.is_controller:
        if options.standalone:
            raise ToolError("You can only use --standalone on a controller.")
    elif not (options.standalone or options.initial_controllers or options.no_initial_controllers):
        raise ToolError(_VOTERS_UNKNOWN)


def _initial_voters(settings: BrokerSettings, words: str | None) -> VoterSet | None:
    """Parse the value of `--initial-controllers`. Raises UsageError if the value is invalid."""
    if words is None:
        return None
    listener = settings.controller_listener_names[0]
    voters = [_voter(word, listener) for word in words.split(",")]
    seen = set()
    for voter in voters:
        if voter.node_id in seen:
            raise UsageError(f"Node id {voter.node_id} was specified more than once.")
        seen.add(voter.node_id)
    return VoterSet(voters)


def _voter(word: str, listener: str) -> Voter:
    """Parse a voter in the form `id@host:port:directory-id`."""
    node_id, at, rest = word.strip().partition("@")
    address, _, directory = rest.rpartition(":")
    endpoint = parse_host_and_port(address)
    if not at or not node_id.isdecimal() or endpoint is None:
        raise UsageError(
            f"invalid --initial-controllers entry {word}: expected id@host:port:directory-id"
        )
    try:
        directory_id = parse_uuid(directory)
    except ValueError as error:
        raise UsageError(f"--initial-controllers {word}: {error}") from None
    return Voter(int(node_id), directory_id, [(listener, *endpoint)], (0, DYNAMIC_KRAFT_VERSION))


def _own_directory(settings: BrokerSettings, voters: VoterSet | None) -> UUID | None:
    """Return this node's directory id from the voter set, or None if the node is not a voter."""
    for voter in voters or ():
        if voter.node_id == settings.node_id:
            return voter.directory_id
    return None


def _metadata_directory_kind(settings: BrokerSettings, voters: VoterSet | None) -> str:
    if voters is None:
        return "metadata directory"
    is_voter = _own_directory(settings, voters) is not None
    return f"dynamic metadata {'voter ' if is_voter else ''}directory"


# --- info


def _info(settings: BrokerSettings, *, as_json: bool) -> int:
    paths = settings.directories
    found, problems, first = [], [], None
    disk = LocalDisk()
    for path in sorted(paths):
        if not Path(path).is_dir():
            there = Path(path).exists()
            problems.append(f"{path} {'is not a directory' if there else 'does not exist'}")
            continue
        found.append(path)
        try:
            meta = LogDirectory.read_meta(disk, path)
        except LogDirectoryError as error:
            problems.append(str(error))
            continue
        if meta is None:
            problems.append(f"{path} is not formatted.")
        elif first is None:
            first = meta
        elif (meta.cluster_id, meta.node_id) != (first.cluster_id, first.node_id):
            problems.append(
                f"{path} belongs to node {meta.node_id} of cluster {meta.cluster_id}, but "
                f"{found[0]} belongs to node {first.node_id} of cluster {first.cluster_id}."
            )
    disk.close()
    values = None if first is None else _values(first)
    if as_json:
        print_json({"directories": found, "metadata": values, "problems": problems})
        return FAILED if problems else OK
    _print_list("Found log director", ("y", "ies"), found)
    if values is not None:
        shown = ", ".join(f"{key}={value}" for key, value in values.items())
        sys.stdout.write(f"Found metadata: {{{shown}}}\n\n")
    _print_list("Found problem", ("", "s"), problems)
    return FAILED if problems else OK


def _values(meta: MetaProperties) -> dict[str, str | int]:
    values: dict[str, str | int] = {"cluster.id": meta.cluster_id}
    if meta.directory_id is not None:
        values["directory.id"] = uuid_text(meta.directory_id)
    return values | {"node.id": meta.node_id, "version": 1}


def _print_list(title: str, endings: tuple[str, str], lines: list[str]) -> None:
    if lines:
        ending = endings[len(lines) > 1]
        sys.stdout.write(f"{title}{ending}:\n" + "".join(f"  {line}\n" for line in lines) + "\n")
