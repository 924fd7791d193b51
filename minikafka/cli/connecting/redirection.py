"""Decides what a command does if its environment names two clusters.

A shell's profile often names a client properties file for production, while a script sets a
variable for a test cluster. The file takes precedence, so the script's commands would reach
production. A command that deletes or resets something therefore refuses, and the others warn.

`bench` and Kafka's scripts read neither variable, so the rule does not concern them.
"""

import os
import re
import sys
from argparse import Namespace
from collections.abc import Callable, Mapping
from contextlib import suppress
from typing import Final

from minikafka.cli.exits import UsageError
from minikafka.protocol.hosts import java_address
from minikafka.runtime.printable import printable
from minikafka.text.variables import CONFIG_VARIABLE
from minikafka_client import ConfigError
from minikafka_client.config import parse_bootstrap

_LOCALHOST: Final = ("127.0.0.1", "0:0:0:0:0:0:0:1")
_HOST_AND_PORT: Final = re.compile(r"(?<=://)[^/,]+:\d+")
_REMOVES_RECORDS: Final = re.compile(r"[^=]*(retention\.|cleanup\.policy|compaction\.lag)")


def _always(_: Namespace) -> bool:
    return True


def _alters_destructively(options: Namespace) -> bool:
    """Return whether `configs alter` removes a value, or changes which records are removed."""
    removes_records = any(map(_REMOVES_RECORDS.match, [*options.set, *options.append]))
    return not options.validate_only and bool(options.delete or options.subtract or removes_records)


DESTRUCTIVE: Final[Mapping[str, Callable[[Namespace], bool]]] = {
    "acls remove": _always,
    "cluster features": lambda options: bool(options.downgrade),
    "cluster remove-voter": _always,
    "cluster retire": lambda options: not options.dry_run,
    "cluster unregister-controller": _always,
    "configs alter": _alters_destructively,
    "groups delete": _always,
    "groups delete-offsets": _always,
    "groups reset-offsets": lambda options: options.execute,
    "partitions cancel": _always,  # It deletes the new replicas.
    "partitions elect": lambda options: options.unclean,
    "partitions reassign": lambda options: options.execute,  # It deletes the old replicas.
    "quotas alter": lambda options: bool(options.delete) and not options.validate_only,
    "schemas delete": lambda options: not options.dry_run,
    "topics delete": lambda options: not getattr(options, "dry_run", False),
    "topics delete-records": _always,
    "transactions abort": _always,
    "users delete": _always,
    "users set": _always,  # It resets the password of an existing user.
}
"""For each command that can delete or reset something, whether it does so with these options."""


def broker_addresses(text: str) -> set[str]:
    """Return the addresses in a list of brokers, in a spelling that makes them comparable.

    Names are not resolved, because a command must not wait for DNS to decide where it may connect.
    """
    return {_normalized(each.strip().rstrip("/")) for each in text.split(",") if each.strip()}


def _normalized(address: str) -> str:
    with suppress(ConfigError, ValueError):  # The client reports a malformed address.
        ((host, port),) = parse_bootstrap(address)
        host = java_address(host.lower().removesuffix("."))
        return f"{'localhost' if host in _LOCALHOST else host}:{port}"
    return address


def registry_urls(text: str) -> set[str]:
    """Return the URLs in a list of schema registries, comparable and without their credentials."""
    urls = _HOST_AND_PORT.sub(lambda found: _normalized(found[0]), _without_credentials(text))
    return {each.strip().rstrip("/") for each in urls.split(",")} - {""}


def _without_credentials(urls: str) -> str:
    return re.sub(r"//[^,]*@", "//", urls)


def check_variable(
    options: Namespace, variable: str, in_file: str, parse: Callable[[str], set[str]]
) -> None:
    """Warn if `variable` names a server that the default properties file does not list in
    `in_file`. Raises UsageError instead if the command deletes or resets something.
    """
    wanted = os.environ.get(variable, "")
    if parse(wanted) <= parse(in_file):
        return
    conflict = (
        f"${variable} names {_without_credentials(wanted)}, but the file {options.command_config} "
        f"in ${CONFIG_VARIABLE} names {_without_credentials(in_file)}"
    )
    advice = "unset one of the variables, or choose with a command-line option"
    is_destructive = DESTRUCTIVE.get(options.command_name)
    if is_destructive is not None and is_destructive(options):
        raise UsageError(f"nothing was changed, because {conflict}; {advice}")
    warn_once(options, f"{conflict}, which this command uses; {advice}")


def warn_once(options: Namespace, text: str) -> None:
    """Print a warning unless this command has printed it, as it may create several clients."""
    shown = vars(options).setdefault("shown_warnings", set())
    if text not in shown:
        shown.add(text)
        sys.stderr.write(f"minikafka: {printable(text)}\n")
