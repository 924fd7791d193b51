"""Parses pytest's `minikafka_*` options, and two of `minikafka up`, into `Cluster` arguments."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any, Final, NamedTuple

from minikafka.testing.placeholders import ADDRESS_PARTS, PLACEHOLDER, with_addresses


class RunOptions(NamedTuple):
    """The options of a pytest run: the arguments for its `Cluster`, and the environment variables
    to set, each with a template for its value.
    """

    cluster: Mapping[str, Any]
    env: Mapping[str, str]

    @property
    def needs_no_fixture(self) -> bool:
        """Whether tests can reach the cluster without a fixture, through an environment variable or
        a fixed port.
        """
        return any((self.env, self.fixed_port, self.cluster.get("registry_port")))

    @property
    def fixed_port(self) -> int:
        """The first fixed port of a client listener, or 0 if there is none."""
        listeners = self.cluster.get("listeners", {}).values()
        ports = (self.cluster.get("port"), *(each["port"] for each in listeners))
        return next(filter(None, ports), 0)

    @property
    def exports_port(self) -> bool:
        """Whether an environment variable that the plugin sets contains a broker's port."""
        return any("{bootstrap}" in each or "{port}" in each for each in self.env.values())

    @property
    def exports_registry(self) -> bool:
        """Whether one of the environment variables that the plugin sets uses the `{registry}`
        placeholder for the schema registry's URL.
        """
        return any("{registry}" in template for template in self.env.values())

    def variables(self, bootstrap: str, registry: str = "") -> dict[str, str]:
        """Return the environment variables to set for the tests, with placeholders such as
        `{bootstrap}` and `{registry}` replaced by the cluster's addresses.
        """
        return {name: with_addresses(each, bootstrap, registry) for name, each in self.env.items()}


def with_free_ports(cluster: Mapping[str, Any]) -> dict[str, Any]:
    """Return a copy of the `Cluster` arguments with every port set to 0, so that several clusters
    can run at the same time.
    """
    listeners = {name: {**each, "port": 0} for name, each in cluster.get("listeners", {}).items()}
    return {**cluster, "port": 0, "registry_port": 0, "listeners": listeners}


def parse_run_options(given: Mapping[str, Sequence[str]]) -> RunOptions:
    """Parse the values of the pytest plugin's options. `given` maps each option name, without the
    prefix `minikafka_`, to its lines from the ini file and the command line.

    A later line overrides an earlier one. Raises ValueError for an invalid line.
    """
    values = {}
    for name, lines in given.items():
        try:
            values[name] = _PARSERS[name](lines)
        except ValueError as error:
            raise ValueError(f"minikafka_{name}: {error}") from None
    env = values.pop("env", {}) | values.pop("registry_env", {})
    return RunOptions(values, env)


def _number(text: str) -> int:
    if not text.strip().isdecimal():
        raise ValueError(f"{text!r} is not a number")
    return int(text)


def _pairs(lines: Iterable[str]) -> dict[str, str]:
    pairs = {}
    for line in lines:
        key, equals, value = map(str.strip, line.partition("="))
        if not (key and equals):
            raise ValueError(f"{line!r} does not have the form KEY=VALUE")
        pairs[key] = value
    return pairs


def _levels(lines: Iterable[str]) -> dict[str, int]:
    return {key: _number(value) for key, value in _pairs(lines).items()}


def _by_node(lines: Iterable[str]) -> dict[int, dict[str, str]]:
    nodes: dict[int, dict[str, str]] = {}
    for line in lines:
        found = re.fullmatch(r"(\d+)\s*:(.+)", line)
        if found is None:
            raise ValueError(f"{line!r} does not have the form NODE:KEY=VALUE")
        nodes.setdefault(int(found[1]), {}).update(_pairs([found[2]]))
    return nodes


def parse_topics(lines: Iterable[str]) -> dict[str, dict[str, Any]]:
    topics: dict[str, dict[str, Any]] = {}
    for line in lines:
        name = None
        for word in line.split():
            if "=" in word and name is not None:
                topics[name].setdefault("config", {}).update(_pairs([word]))
            elif re.fullmatch(r"[\w.-]+(:\d+){0,2}", word):
                name, *counts = word.split(":")
                keywords = zip(("partitions", "replication_factor"), map(int, counts), strict=False)
                topics[name] = dict(keywords)
            else:
                raise ValueError(f"{word!r} does not have the form NAME[:PARTITIONS[:REPLICAS]]")
    return topics


def parse_listeners(lines: Iterable[str]) -> dict[str, dict[str, Any]]:
    listeners: dict[str, dict[str, Any]] = {}
    for line in lines:
        found = re.fullmatch(r"([\w-]+):([\w-]+)(?::(\d+))?(\s+tls=false)?", line.strip())
        if found is None:
            raise ValueError(f"{line!r} does not have the form NAME:KIND[:PORT] [tls=false]")
        name, kind, port, is_unencrypted = found.groups()
        listeners[name] = {"kind": kind, "port": int(port or 0)}
        if is_unencrypted:
            listeners[name]["tls"] = False
    return listeners


def _templates(lines: Iterable[str], default: str = "{bootstrap}") -> dict[str, str]:
    templates: dict[str, str] = {}
    for line in lines:
        templates |= _pairs([line]) if "=" in line else dict.fromkeys(line.split(), default)
    for name, template in templates.items():
        if not re.fullmatch(r"[\w.-]+", name):
            raise ValueError(f"{name!r} is not a valid name for an environment variable")
        if unknown := set(PLACEHOLDER.findall(template)).difference(ADDRESS_PARTS):
            raise ValueError(
                f"unknown placeholder {{{min(unknown)}}}; "
                "use {bootstrap}, {host}, {port} or {registry}"
            )
    return templates


_PARSERS: Final[Mapping[str, Callable[[Sequence[str]], Any]]] = {
    "brokers": lambda lines: _number(lines[-1]),
    "config": _pairs,
    "broker_config": _by_node,
    "features": _levels,
    "api_versions": _levels,
    "topics": parse_topics,
    "port": lambda lines: _number(lines[-1]),
    "first_node_id": lambda lines: _number(lines[-1]),
    "advertised_host": lambda lines: lines[-1],
    "security": lambda lines: {"kind": lines[-1]},
    "listeners": parse_listeners,
    "env": _templates,
    "registry_env": lambda lines: _templates(lines, "{registry}"),
    "registry_port": lambda lines: _number(lines[-1]),
}
