"""Parses pytest's `minikafka_*` options into `Cluster` arguments."""

import re
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any, Final, NamedTuple

from minikafka.testing.option_lines import parse_listeners, parse_pairs, parse_topics
from minikafka.testing.placeholders import ADDRESS_PARTS, address_values, fill, names_in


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
        return bool(names_in(*self.env.values()) & {"bootstrap", "port"})

    @property
    def exports_registry(self) -> bool:
        """Whether one of the environment variables that the plugin sets uses the `{registry}`
        placeholder for the schema registry's URL.
        """
        return "registry" in names_in(*self.env.values())

    def variables(self, bootstrap: str, registry: str = "") -> dict[str, str]:
        """Return the environment variables to set for the tests, with placeholders such as
        `{bootstrap}` and `{registry}` replaced by the cluster's addresses.
        """
        values = address_values(bootstrap, registry)
        return {name: fill(each, values) for name, each in self.env.items()}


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


def _levels(lines: Iterable[str]) -> dict[str, int]:
    return {key: _number(value) for key, value in parse_pairs(lines).items()}


def _by_node(lines: Iterable[str]) -> dict[int, dict[str, str]]:
    nodes: dict[int, dict[str, str]] = {}
    for line in lines:
        found = re.fullmatch(r"(\d+)\s*:(.+)", line)
        if found is None:
            raise ValueError(f"{line!r} does not have the form NODE:KEY=VALUE")
        nodes.setdefault(int(found[1]), {}).update(parse_pairs([found[2]]))
    return nodes


def _templates(lines: Iterable[str], default: str = "{bootstrap}") -> dict[str, str]:
    templates: dict[str, str] = {}
    for line in lines:
        templates |= parse_pairs([line]) if "=" in line else dict.fromkeys(line.split(), default)
    for name, template in templates.items():
        if not re.fullmatch(r"[\w.-]+", name):
            raise ValueError(f"{name!r} is not a valid name for an environment variable")
        if "${" in template:
            raise ValueError(f"no shell expands ${{…}} in {name}; write a placeholder without $")
        if unknown := names_in(template).difference(ADDRESS_PARTS):
            raise ValueError(
                f"unknown placeholder {{{min(unknown)}}}; "
                "use {bootstrap}, {host}, {port} or {registry}"
            )
    return templates


_PARSERS: Final[Mapping[str, Callable[[Sequence[str]], Any]]] = {
    "brokers": lambda lines: _number(lines[-1]),
    "config": parse_pairs,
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
