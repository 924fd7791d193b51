"""Chooses a test's cluster from the run's options, the `kafka_cluster` fixture and
`kafka` markers.
"""

import inspect
from collections.abc import Iterator, Mapping
from typing import Any, Final

import pytest

from minikafka.testing.cluster import Cluster
from minikafka.testing.processes.options import node_configs, topic_arguments
from minikafka.testing.pytest_run.options import with_free_ports
from minikafka.testing.pytest_run.pool import ClusterPool

Arguments = Mapping[str, Any]
"""Keyword arguments for `Cluster`."""

_KEYWORDS: Final = tuple(key for key in inspect.signature(Cluster).parameters if key != "launcher")
_ADVICE: Final = (
    "To give all fixtures one cluster, configure the run instead, with minikafka_config, "
    "minikafka_brokers and related options in pytest's ini file."
)


def chosen_arguments(run: Arguments, node: Any, *, brokers_min: int = 1) -> Arguments:
    """Return the `Cluster` arguments for a test, class or module.

    `run` holds the arguments that are configured for the whole pytest run. If the `kafka` markers
    do not require a different cluster, the same `run` object is returned. Raises ValueError for an
    invalid marker.
    """
    own: Arguments = {"brokers": brokers_min} if brokers_min > run.get("brokers", 1) else {}
    for keywords in _markers(node):
        own = _merged(own, keywords)
    if not own:
        return run
    inherited = _without_addresses(run)
    wanted = _merged(inherited, own)
    ids = node_configs(wanted.get("brokers", 1), wanted.get("first_node_id"), wanted["config"], {})
    # The run may have settings for nodes that this cluster lacks, which is not an error in the
    # test.
    for absent in inherited["broker_config"].keys() - ids.keys() - {*own.get("broker_config", ())}:
        del wanted["broker_config"][absent]
    is_same = Cluster(**wanted).options in (Cluster(**run).options, Cluster(**inherited).options)
    return run if is_same else wanted


def _markers(node: Any) -> Iterator[Arguments]:
    """Yield the keyword arguments of the `kafka` markers on a test, class or module, outermost
    first.

    If the project under test declares its own `kafka` marker, markers that have no keyword argument
    of `Cluster` are skipped.
    """
    declared = [line.split(":")[0].split("(")[0].strip() for line in node.config.getini("markers")]
    for marker in reversed(list(node.iter_markers("kafka"))):
        unknown = sorted(marker.kwargs.keys() - _KEYWORDS)
        if declared.count("kafka") > 1 and len(unknown) == len(marker.kwargs):
            continue
        if marker.args or unknown:
            raise ValueError(
                f"the kafka marker accepts only these keywords ({', '.join(_KEYWORDS)}), not "
                f"{[*marker.args, *unknown][0]!r}; if the marker is your project's own, declare "
                "it in pytest's `markers` option"
            )
        yield {name: value for name, value in marker.kwargs.items() if value is not None}


def _merged(outer: Arguments, inner: Arguments) -> dict[str, Any]:
    """Merge two sets of `Cluster` arguments.

    Values that are dicts are merged recursively. For any other value, `inner` takes precedence.
    """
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
    """Return the `Cluster` arguments of the pytest run without the fixed ports and advertised
    listeners, which a second cluster cannot share.
    """

    def cleared(config: Mapping[str, str]) -> dict[str, str]:
        return {key: value for key, value in config.items() if key != "advertised.listeners"}

    by_node = {node: cleared(config) for node, config in run.get("broker_config", {}).items()}
    return with_free_ports(run) | {
        "config": cleared(run.get("config", {})),
        "broker_config": by_node,
    }


class SessionCheck:
    """A pytest plugin that reports when a test and its wider-scoped fixtures use different
    clusters.
    """

    def __init__(self, pool: ClusterPool) -> None:
        self._pool = pool
        # For each module or class, the names of its fixtures that requested `kafka_session`.
        self._users: dict[object, set[str]] = {}

    @pytest.hookimpl(tryfirst=True)
    def pytest_fixture_setup(self, fixturedef: pytest.FixtureDef[Any], request: Any) -> None:
        """Record that a class, module or session fixture uses `kafka_session`, together with the
        class or module that the fixture is set up for.
        """
        if fixturedef.scope != "function" and "kafka_session" in fixturedef.argnames:
            self._users.setdefault(request.node, set()).add(fixturedef.argname)

    def require_one_cluster(self, item: pytest.Item) -> None:
        """Fail a test if the `kafka` marker of its module or class selects a separate cluster,
        but a fixture with the scope of that module or class uses `kafka_session`.

        Users would expect the marker to apply to that fixture. However, `kafka_session` always
        provides the cluster of the whole pytest run, which markers do not affect.
        """
        if not self._pool.is_lending_separate_cluster:
            return
        run = self._pool.run.cluster
        for node in item.listchain()[:-1]:
            names = self._users.get(node, set()).intersection(getattr(item, "fixturenames", ()))
            if names and chosen_arguments(run, node) is not run:
                pytest.fail(
                    f"the fixture {min(names)} uses kafka_session, which is shared by the whole "
                    f"run and is not affected by the kafka marker of {node.name}. {_ADVICE}",
                    pytrace=False,
                )


def two_clusters_sections(pool: ClusterPool, item: pytest.Item) -> Iterator[tuple[str, str]]:
    """Yield a report section if a failed test may have used the run's cluster beside its own.

    A test that passes gets no note, because it may use two clusters on purpose.
    """
    if pool.objection and (own := pool.cluster_of(item)) and not own.guard.is_address_read:
        text = (
            "With xdist, the events are those of the worker's own cluster. Code that uses a fixed "
            "port reaches another one. To see its events, run pytest with -n 0."
        )
        yield "Two Kafka clusters", text
    if not pool.is_lending_separate_cluster:
        return
    chosen = "the one that its kafka marker or kafka_cluster selected"
    if "kafka_session" in getattr(item, "fixturenames", ()):
        text = f"This test's kafka_session is a different cluster from {chosen}."
    elif pool.run.needs_no_fixture:
        text = (
            "Code that read Kafka's address before this test, or that uses a fixed port, reaches "
            f"the run's cluster and not {chosen}."
        )
    else:
        return
    yield "Two Kafka clusters", f"{text} {_ADVICE}"
