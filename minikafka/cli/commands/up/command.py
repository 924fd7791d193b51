"""Implements `minikafka up`, which runs a local cluster with one process per broker.

For each broker, the data directory contains a settings file `broker-<id>.properties`, a log
directory `broker-<id>` and an output file `broker-<id>.log`. Any broker can therefore also be
started separately with `minikafka-broker`.
"""

from __future__ import annotations

import socket
import sys
from argparse import Namespace
from contextlib import ExitStack
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final, NamedTuple

from minikafka.cli.commands.console.starting import running_console
from minikafka.cli.commands.registry.arguments import DEFAULT_PORT as REGISTRY_PORT
from minikafka.cli.commands.up.supervisor import Supervised, Supervisor
from minikafka.cli.commands.up.with_faults import run_with_faults, security_of
from minikafka.cli.commands.up.with_registry import planned_registry
from minikafka.cli.exits import ToolError, UsageError
from minikafka.runtime.clock import WallClock
from minikafka.runtime.entropy import random_source, random_uuid
from minikafka.runtime.local_disk import LocalDisk
from minikafka.runtime.parent import Parent, follow_stdin, is_pipe, parent_to_follow
from minikafka.runtime.ports import is_port_taken
from minikafka.server.controller_core.activation import bootstrap_feature_records
from minikafka.server.log.checkpoints import MetaProperties, uuid_text
from minikafka.server.log.directory import LogDirectory
from minikafka.server.log.errors import LogDirectoryError
from minikafka.server.raft_runtime.storage import FirstMetadata, StorageError, format_directory
from minikafka.server.settings.presets import DEV, replicated, voter_count

HOST: Final = "127.0.0.1"
DATA_DIRECTORY: Final = "cluster"
_CONTROLLERS_ABOVE: Final = 1000
_METRICS_PORT: Final = "minikafka.metrics.port"
_PORTS: Final = (12_000, 32_000)
_DEFAULT_PORTS: Final = range(9092, 10_000, 100)


class PlannedBroker(NamedTuple):
    """The node id and the ports of a broker that `minikafka up` will start."""

    node_id: int
    port: int
    controller_port: int
    metrics_port: int | None = None


def run(options: Namespace) -> int:
    """Run `minikafka up`, which starts a local cluster and keeps it running until the process
    receives a stop signal. Return the exit status.
    """
    security = security_of(options)
    options.faults |= security is not None
    _complete(options)
    if options.faults and options.data is not None:
        flag = "--faults" if security is None else "--security"
        raise UsageError(
            f"{flag} cannot be combined with --data, because a test cluster uses a temporary "
            "directory"
        )
    if options.http_port is not None and not options.faults:
        raise UsageError("--http-port needs --faults")
    is_temporary = (options.dev or options.faults) and options.data is None
    port = default_port(options.brokers) if options.port is None else options.port
    parent = _parent(options, is_temporary=is_temporary, has_any_port=port == 0)
    if options.faults:
        config, http_port = _overrides(options), options.http_port or 0
        return run_with_faults(
            options.brokers,
            config,
            security,
            port=port,
            http_port=http_port,
            parent=parent,
            has_console=options.console,
            console_port=options.console_port,
            registry_port=options.registry_port,
        )
    with ExitStack() as cleanup:
        directory = options.data or DATA_DIRECTORY
        if is_temporary:
            directory = cleanup.enter_context(TemporaryDirectory(prefix="minikafka-"))
        data_directory = Path(directory).absolute()
        brokers = with_metrics(plan(options.brokers, port), options)
        prepare_directory(data_directory, brokers, shared_settings(brokers, options))
        for node_id, *_, metrics_port in brokers:
            if metrics_port is not None:
                sys.stderr.write(
                    f"minikafka up: broker {node_id}: http://{HOST}:{metrics_port}/metrics\n"
                )
        bootstrap, registry = ",".join(f"{HOST}:{broker.port}" for broker in brokers), None
        registry_url = None
        if options.registry:
            registry_url, registry = cleanup.enter_context(
                planned_registry(HOST, options.registry_port, bootstrap)
            )
        if options.console:
            url = cleanup.enter_context(
                running_console(bootstrap, options.console_port, schema_registry=registry_url)
            )
            print(f"minikafka: the console is at {url}", flush=True)
        return Supervisor(
            [_command(data_directory, broker) for broker in brokers], str(data_directory), registry
        ).run(parent)


def _parent(options: Namespace, *, is_temporary: bool, has_any_port: bool) -> Parent | None:
    if not options.exit_with_stdin:
        return parent_to_follow(
            options.exit_with_parent, is_temporary=is_temporary, has_any_port=has_any_port
        )
    if not is_pipe(0):
        raise UsageError("--exit-with-stdin requires a pipe as standard input")
    return follow_stdin


def _complete(options: Namespace) -> None:
    """Fill in the default number of brokers and the default ports for `minikafka up`, which
    depend on other options. Raises UsageError for invalid combinations.
    """
    if options.brokers is None:
        options.brokers = 4 if options.faults and options.console else 3
    if options.brokers < 1:
        raise UsageError(f"--brokers must be at least 1, not {options.brokers}")
    if options.console_port is not None and not options.console:
        raise UsageError("--console-port needs --console")
    if options.console_port is None and options.port == 0:
        options.console_port = 0
    if options.registry_port is not None and not options.registry:
        raise UsageError("--registry-port needs --registry")
    if options.registry and options.registry_port is None:
        options.registry_port = (
            0 if options.port == 0 or is_port_taken(HOST, REGISTRY_PORT) else REGISTRY_PORT
        )


def plan(count: int, port: int) -> list[PlannedBroker]:
    """Plan the brokers of a cluster, with node ids that start at 1 and consecutive ports that start
    at `port`. If `port` is 0, use any free ports.
    """
    if port == 0:
        free = _free_ports(2 * count)
        return [PlannedBroker(n + 1, free[n], free[count + n]) for n in range(count)]
    if not 0 < port <= 65_535 - _CONTROLLERS_ABOVE - count:
        raise UsageError(
            f"--port must be between 1 and {65_535 - _CONTROLLERS_ABOVE - count}, not {port}"
        )
    return [PlannedBroker(n + 1, port + n, port + _CONTROLLERS_ABOVE + n) for n in range(count)]


def with_metrics(brokers: list[PlannedBroker], options: Namespace) -> list[PlannedBroker]:
    """Return the planned brokers, each with a metrics port if metrics are enabled.

    The ports are consecutive and start at the value of `--metrics-port` or of the equivalent
    setting. If that value is 0, any free ports are used.
    """
    given, count = _overrides(options).get(_METRICS_PORT, ""), len(brokers)
    if not given.isdecimal():
        return brokers
    taken = {port for each in brokers for port in (each.port, each.controller_port)}
    ports = list(range(int(given), int(given) + count))
    if not int(given):
        ports = [port for port in _free_ports(3 * count) if port not in taken][:count]
    return [each._replace(metrics_port=port) for each, port in zip(brokers, ports, strict=True)]


def default_port(count: int) -> int:
    """Return the port for the first broker when `--port` is not given.

    This is the first of 9092, 9192, 9292, … for which all of the cluster's broker and controller
    ports are free.
    """
    for port in _DEFAULT_PORTS:
        wanted = [number for each in plan(count, port) for number in each[1:3]]
        taken = next((number for number in wanted if is_port_taken(HOST, number)), None)
        if taken is None:
            return port
        sys.stderr.write(f"minikafka up: port {taken} is already in use\n")
    raise ToolError(
        f"found no range of free ports starting at {_DEFAULT_PORTS[0]} or above; use --port 0 to "
        "select any free ports"
    )


def _free_ports(count: int) -> list[int]:
    """Return free ports outside the ephemeral range, so that a restarted broker can reuse its
    port.
    """
    random = random_source()
    with ExitStack() as held:
        ports: list[int] = []
        while len(ports) < count:
            port = random.randrange(*_PORTS)
            listening = held.enter_context(socket.socket())
            try:
                listening.bind((HOST, port))
            except OSError:
                continue
            ports.append(port)
        return ports


def shared_settings(brokers: list[PlannedBroker], options: Namespace) -> dict[str, str]:
    """Return the settings common to all brokers. Values from `--override` take precedence."""
    voters = brokers[: voter_count(len(brokers))]
    settings = {
        "controller.quorum.voters": ",".join(
            f"{each.node_id}@{HOST}:{each.controller_port}" for each in voters
        ),
        "controller.listener.names": "CONTROLLER",
        "inter.broker.listener.name": "PLAINTEXT",
    }
    if options.dev:
        settings |= {key: value for key, value in DEV.items() if key != "listeners"}
    return settings | replicated(len(brokers)) | _overrides(options)


def _overrides(options: Namespace) -> dict[str, str]:
    settings = {} if options.metrics_port is None else {_METRICS_PORT: str(options.metrics_port)}
    for word in options.overrides:
        key, equals, value = word.partition("=")
        if not equals:
            raise UsageError(f"--override expects KEY=VALUE, not {word}")
        settings[key.strip()] = value.strip()
    return settings


def prepare_directory(
    directory: Path, brokers: list[PlannedBroker], shared: dict[str, str]
) -> None:
    """Write a properties file for each broker of a local cluster, and format any new log
    directories.

    Raises ToolError if the existing directories belong to several clusters or to a different set of
    voters.
    """
    directory.mkdir(0o700, parents=True, exist_ok=True)
    disk, random = LocalDisk(), random_source()
    try:
        found = _formatted(disk, directory)
        _check_voters(directory, found, len(brokers))
        ids = {meta.cluster_id for meta in found.values()}
        if len(ids) > 1:
            raise ToolError(f"{directory} contains brokers of several clusters: {sorted(ids)}")
        cluster_id = ids.pop() if ids else uuid_text(random_uuid(random))
        first = FirstMetadata(list(bootstrap_feature_records()), None, WallClock().now_ms())
        for broker in brokers:
            data = _data_of(directory, broker.node_id)
            is_voter = broker.node_id <= voter_count(len(brokers))
            own = _own_settings(broker, data, is_voter=is_voter)
            settings = own | shared
            if broker.metrics_port is not None:
                settings[_METRICS_PORT] = str(broker.metrics_port)
            text = "".join(f"{key}={value}\n" for key, value in settings.items())
            _properties_of(directory, broker.node_id).write_bytes(
                text.replace("\\", "\\\\").encode()  # A single backslash would start an escape.
            )
            if broker.node_id not in found:
                meta = MetaProperties(broker.node_id, cluster_id, random_uuid(random))
                format_directory(disk, str(data), meta, first)
    except (StorageError, LogDirectoryError) as error:
        raise ToolError(str(error)) from error
    finally:
        disk.close()


def _formatted(disk: LocalDisk, directory: Path) -> dict[int, MetaProperties]:
    """Return the contents of `meta.properties` for each formatted log directory, by node id."""
    found = {}
    for path in directory.glob("broker-*/meta.properties"):
        meta = LogDirectory.read_meta(disk, str(path.parent))
        assert meta is not None, "the glob just found this meta.properties file"
        found[meta.node_id] = meta
    return found


def _check_voters(directory: Path, found: dict[int, MetaProperties], count: int) -> None:
    """Raise ToolError if restarting the local cluster in `directory` with `count` brokers would
    change the voters of its controller quorum.

    A majority of a different voter set might lack committed records.
    """
    if not found:
        return
    had, has = voter_count(max(found)), voter_count(count)
    if had != has:
        raise ToolError(
            f"{directory} contains a cluster of {max(found)} broker(s) with voters 1 to {had}; "
            f"--brokers {count} would require voters 1 to {has}, but the set of voters cannot be "
            "changed"
        )


def _data_of(directory: Path, node_id: int) -> Path:
    return directory / f"broker-{node_id}"


def _properties_of(directory: Path, node_id: int) -> Path:
    return directory / f"broker-{node_id}.properties"


def _own_settings(broker: PlannedBroker, data: Path, *, is_voter: bool) -> dict[str, str]:
    listeners = f"PLAINTEXT://{HOST}:{broker.port}"
    if is_voter:
        listeners += f",CONTROLLER://{HOST}:{broker.controller_port}"
    return {
        "process.roles": "broker,controller" if is_voter else "broker",
        "node.id": str(broker.node_id),
        "listeners": listeners,
        "advertised.listeners": f"PLAINTEXT://{HOST}:{broker.port}",
        "log.dirs": str(data),
    }


def _command(directory: Path, broker: PlannedBroker) -> Supervised:
    properties = _properties_of(directory, broker.node_id)
    words = [sys.executable, "-m", "minikafka.broker", str(properties)]
    words += ["--banner", "--exit-with-stdin"]
    output = directory / f"broker-{broker.node_id}.log"
    return Supervised(broker.node_id, f"{HOST}:{broker.port}", words, str(output))
