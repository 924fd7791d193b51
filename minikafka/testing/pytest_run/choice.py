"""Which cluster a test gets: the run's, changed by `kafka_cluster` and by `kafka` markers."""

from __future__ import annotations

import inspect
from collections.abc import Generator, Iterator, Mapping
from typing import Any, Final

import pytest

from minikafka.testing.cluster import Cluster
from minikafka.testing.processes.options import node_configs, topic_arguments
from minikafka.testing.pytest_run.pool import ClusterPool

Arguments = Mapping[str, Any]
"""Keywords of `Cluster`."""

_KEYWORDS: Final = tuple(key for key in inspect.signature(Cluster).parameters if key != "launcher")
_ADVICE: Final = (
    "To give all fixtures one cluster, configure the run instead, with minikafka_config, "
    "minikafka_brokers and the like in pytest's ini file."
)


def chosen_arguments(run: Arguments, node: Any, *, brokers_min: int = 1) -> Arguments:
    """The cluster of a test, class or module; `run` itself if it asks for no other. ValueError."""
    own: Arguments = {"brokers": brokers_min} if brokers_min > run.get("brokers", 1) else {}
    for keywords in _markers(node):
        own = _merged(own, keywords)
    if not own:
        return run
    inherited = _without_addresses(run)
    wanted = _merged(inherited, own)
    ids = node_configs(wanted.get("brokers", 1), wanted.get("first_node_id"), wanted["config"], {})
    # The run's settings for nodes that this cluster lacks are no mistake of the test.
    for absent in inherited["broker_config"].keys() - ids.keys() - {*own.get("broker_config", ())}:
        del wanted["broker_config"][absent]
    is_same = Cluster(**wanted).options in (Cluster(**run).options, Cluster(**inherited).options)
    return run if is_same else wanted


def _markers(node: Any) -> Iterator[Arguments]:
    """The keywords of our markers, the outermost first. A project may have a `kafka` of its own."""
    declared = [line.split(":")[0].split("(")[0].strip() for line in node.config.getini("markers")]
    for marker in reversed(list(node.iter_markers("kafka"))):
        unknown = sorted(marker.kwargs.keys() - _KEYWORDS)
        if declared.count("kafka") > 1 and len(unknown) == len(marker.kwargs):
            continue
        if marker.args or unknown:
            raise ValueError(
                f"the kafka marker takes keywords only ({', '.join(_KEYWORDS)}), not "
                f"{[*marker.args, *unknown][0]!r}; if it is your own, declare it under `markers`"
            )
        yield {name: value for name, value in marker.kwargs.items() if value is not None}


def _merged(outer: Arguments, inner: Arguments) -> dict[str, Any]:
    """Dicts are merged at every depth; otherwise the inner value wins."""
    if "topics" in inner:
        inner = {**inner, "topics": topic_arguments(inner["topics"])}
    return _deeply_merged(outer, inner)


def _deeply_merged(outer: Mapping[Any, Any], inner: Mapping[Any, Any]) -> dict[Any, Any]:
    merged = {**outer, **inner}
    for key, value in merged.items():
        if isinstance(value, dict) and isinstance(outer.get(key), dict):
            merged[key] = _deeply_merged(outer[key], value)
    return merged


def _without_addresses(run: Arguments) -> dict[str, Any]:
    """What a second cluster can have of the run's arguments."""

    def cleared(config: Mapping[str, str]) -> dict[str, str]:
        return {key: value for key, value in config.items() if key != "advertised.listeners"}

    by_node = {node: cleared(config) for node, config in run.get("broker_config", {}).items()}
    return {**run, "port": 0, "config": cleared(run.get("config", {})), "broker_config": by_node}


class SessionCheck:
    """Speaks up when a test and its wider fixtures are on different clusters."""

    def __init__(self, pool: ClusterPool) -> None:
        self._pool = pool
        # By module or class, its fixtures that have asked for `kafka_session`.
        self._users: dict[object, set[str]] = {}

    @pytest.hookimpl(tryfirst=True)
    def pytest_fixture_setup(self, fixturedef: pytest.FixtureDef[Any], request: Any) -> None:
        """`request.node` is what the fixture lasts for."""
        if fixturedef.scope != "function" and "kafka_session" in fixturedef.argnames:
            self._users.setdefault(request.node, set()).add(fixturedef.argname)

    def require_one_cluster(self, item: pytest.Item) -> None:
        """A marker on a module or class seems to hold for its fixtures too, but cannot."""
        if self._pool.leased in (None, self._pool.shared):
            return
        run = self._pool.run.cluster
        for node in item.listchain()[:-1]:
            names = self._users.get(node, set()).intersection(getattr(item, "fixturenames", ()))
            if names and chosen_arguments(run, node) is not run:
                pytest.fail(
                    f"the fixture {min(names)} uses kafka_session, which is one for the whole run "
                    f"and cannot follow the kafka marker of {node.name}. {_ADVICE}",
                    pytrace=False,
                )

    @pytest.hookimpl(hookwrapper=True)
    def pytest_runtest_makereport(self, item: pytest.Item) -> Generator[None, Any, None]:
        """Two clusters may be intended, so only a failure mentions them."""
        report = (yield).get_result()
        is_apart = self._pool.leased not in (None, self._pool.shared)
        has_failed = report.failed and report.when == "call"
        if has_failed and is_apart and "kafka_session" in getattr(item, "fixturenames", ()):
            text = "kafka_session is not the cluster that a kafka marker or kafka_cluster gave it"
            report.sections.append(("Two Kafka clusters", f"This test's {text}. {_ADVICE}"))
