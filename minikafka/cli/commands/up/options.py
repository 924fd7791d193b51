"""Checks the options of `minikafka up`, and fills in the defaults that depend on other options."""

import sys
from argparse import Namespace
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from minikafka.cli.commands.registry.arguments import DEFAULT_PORT as REGISTRY_PORT
from minikafka.cli.commands.up.directory import HOST, METRICS_PORT
from minikafka.cli.exits import UsageError
from minikafka.runtime.parent import Parent, follow_stdin, is_pipe, parent_to_follow
from minikafka.runtime.ports import is_port_taken
from minikafka.server.node.configuration import parse_overrides
from minikafka.testing.option_lines import parse_listeners, parse_topics
from minikafka.testing.security.options import Security
from minikafka.text.properties import PropertiesError, printable_keys


@dataclass(frozen=True, kw_only=True)
class UpOptions:
    """The checked options. A port of 0 stands for any free port.

    Attributes:
        port: The first broker's port, or None for the first of the default ports that is free.
        is_test_cluster: Whether the test kit runs the brokers. Only then do `security`, `topics`,
            `listeners`, `http_port` and `command` apply.
        is_temporary: Whether the data is deleted at the end.
        overrides: The settings of `--override` and `--metrics-port`.
        console_port: The console's port, or None for its default.
        registry_port: The schema registry's port, or None if there is no registry.
        parent: Watches the process or the pipe whose end stops the cluster.
    """

    brokers: int
    port: int | None
    data: str | None
    is_dev: bool
    is_test_cluster: bool
    is_temporary: bool
    overrides: Mapping[str, str]
    has_console: bool
    console_port: int | None
    registry_port: int | None
    security: Security | None
    topics: Mapping[str, Any]
    listeners: Mapping[str, Any]
    http_port: int
    command: Sequence[str]
    parent: Parent | None


def check_options(given: Namespace) -> UpOptions:
    """Convert the parsed arguments. Raises UsageError for an invalid value or combination."""
    is_test_cluster = given.faults or given.security is not None or bool(given.command)
    _check_combinations(given, is_test_cluster=is_test_cluster)
    is_temporary = (given.dev or is_test_cluster) and given.data is None
    port = 0 if given.command and given.port is None else given.port
    return UpOptions(
        brokers=given.brokers or (4 if is_test_cluster and given.console else 3),
        port=port,
        data=given.data,
        is_dev=given.dev,
        is_test_cluster=is_test_cluster,
        is_temporary=is_temporary,
        overrides=_overrides(given, is_test_cluster=is_test_cluster),
        has_console=given.console,
        console_port=0 if port == 0 and given.console_port is None else given.console_port,
        security=_security(given),
        topics=_parsed("--topic", parse_topics, given.topic),
        listeners=_parsed("--listener", parse_listeners, given.listener),
        http_port=given.http_port or 0,
        command=given.command,
        parent=_parent(given, is_temporary=is_temporary),
        registry_port=_registry_port(given, port),
    )


def _check_combinations(given: Namespace, *, is_test_cluster: bool) -> None:
    if given.brokers is not None and given.brokers < 1:
        raise UsageError(f"--brokers must be at least 1, not {given.brokers}")
    if given.command and given.exit_with_stdin:
        raise UsageError("--exit-with-stdin cannot be combined with a command, which owns stdin")
    if is_test_cluster and given.data is not None:
        flag = "--security" if given.security else "a command" if given.command else "--faults"
        raise UsageError(
            f"{flag} cannot be combined with --data, because a test cluster uses a temporary "
            "directory"
        )
    if (given.users or given.rights) and given.security is None:
        raise UsageError("--user and --right need --security")
    if (given.topic or given.listener) and not is_test_cluster:
        flag = "--topic" if given.topic else "--listener"
        raise UsageError(f"{flag} needs a test cluster; add --faults, or a command after --")
    if given.http_port is not None and not is_test_cluster:
        raise UsageError("--http-port needs --faults")
    if given.console_port is not None and not given.console:
        raise UsageError("--console-port needs --console")
    if given.registry_port is not None and not given.registry:
        raise UsageError("--registry-port needs --registry")


def _overrides(given: Namespace, *, is_test_cluster: bool) -> dict[str, str]:
    settings = {} if given.metrics_port is None else {METRICS_PORT: str(given.metrics_port)}
    try:
        values = parse_overrides(given.overrides)
    except PropertiesError as error:
        raise UsageError(str(error)) from None
    # A test cluster quotes the unknown keys that it refuses, as in `ssl.key.password:secret==`.
    if is_test_cluster and any(printable_keys({key: "value"})[key] != key for key in values):
        raise UsageError("--override must have the form key=value, not [hidden]")
    return settings | {key: value.strip() for key, value in values.items()}


def _security(given: Namespace) -> Security | None:
    if given.security is None:
        return None
    users = {}
    for word in given.users:
        name, equals, password = word.partition("=")
        users[name] = password if equals else f"{name}-secret"
    rights: dict[str, list[str]] = {}
    for word in given.rights:
        user, colon, right = word.partition(":")
        if not colon:
            raise UsageError(f"--right expects USER:RIGHT, not {word}")
        rights.setdefault(user, []).append(right)
    return {"kind": given.security, "users": users, "rights": rights or None}


def _parsed(
    flag: str, parse: Callable[[list[str]], Mapping[str, Any]], lines: list[str] | None
) -> Mapping[str, Any]:
    try:
        return parse(lines or [])
    except ValueError as error:
        raise UsageError(f"{flag}: {error}") from None


def _parent(given: Namespace, *, is_temporary: bool) -> Parent | None:
    if not given.exit_with_stdin:
        return parent_to_follow(
            given.exit_with_parent, is_temporary=is_temporary, has_any_port=given.port == 0
        )
    if not is_pipe(0):
        raise UsageError("--exit-with-stdin requires a pipe as standard input")
    return follow_stdin


def _registry_port(given: Namespace, broker_port: int | None) -> int | None:
    if not given.registry:
        return None
    if given.registry_port is not None:
        return int(given.registry_port)
    if broker_port == 0:
        return 0
    if is_port_taken(HOST, REGISTRY_PORT):
        sys.stderr.write(
            f"minikafka up: port {REGISTRY_PORT} is in use, so the registry gets another one\n"
        )
        return 0
    return REGISTRY_PORT
