"""The clusters of one pytest process, and the hooks that are needed once there are any."""

from __future__ import annotations

import shutil
from collections.abc import Generator, Iterator, Mapping
from contextlib import contextmanager, suppress
from itertools import count
from typing import Any, Final

import pytest

from minikafka.testing.cluster import Cluster
from minikafka.testing.errors import ClusterError
from minikafka.testing.processes.launcher import Launcher
from minikafka.testing.pytest_run.options import RunOptions
from minikafka.testing.state import Snapshot

_CLUSTERS_MAX: Final = 4


class ClusterPool:
    """Keeps the most recently used clusters running, one for each set of options."""

    def __init__(self, launcher: Launcher, run: RunOptions) -> None:
        self.run = run
        self._launcher = launcher
        self._clusters: list[Cluster] = []
        self.leased: Cluster | None = None
        self._left_open: list[str] = []
        self.left_open_by: dict[str, str] = {}
        self.topic_numbers = count(1)
        # The cluster of `kafka_session`, with the state and the clients that wider fixtures left.
        self.shared: Cluster | None = None
        self._baseline: tuple[Snapshot, list[str]] | None = None

    def share(self) -> Cluster:
        """The run's cluster, which from now on runs to the end of the session."""
        self.shared = self._cluster(self.run.cluster)
        return self.shared

    @contextmanager
    def lease(self, arguments: Mapping[str, Any]) -> Iterator[Cluster]:
        """A cluster for one test; afterwards it is reset, or discarded if that fails."""
        cluster = self._cluster(arguments)
        if cluster is self.shared and self._baseline is None:
            self._baseline = cluster.snapshot(), cluster.clients()
        baseline = self._baseline if cluster is self.shared else None
        environment = pytest.MonkeyPatch() if cluster is self.shared else self.export(cluster)
        self.leased = cluster
        yield cluster
        self.leased = None
        environment.undo()
        try:
            if baseline is None:
                self._left_open = cluster.reset(spare_producers=True)
            else:
                self._left_open = cluster.restore(
                    baseline[0], keep=baseline[1], spare_producers=True
                )
        except BaseException:
            self._discard(cluster)
            raise

    def export(self, cluster: Cluster) -> pytest.MonkeyPatch:
        """Point the run's environment variables to a cluster, until the result is undone."""
        environment = pytest.MonkeyPatch()
        for name, value in self.run.variables(cluster.bootstrap).items():
            environment.setenv(name, value)
        return environment

    def cluster_of(self, item: pytest.Item) -> Cluster | None:
        """The cluster that the running test was given, by a fixture or by the environment."""
        names = getattr(item, "fixturenames", ())
        is_on_shared = self.run.needs_no_fixture or "kafka_session" in names
        return self.leased or (self.shared if is_on_shared else None)

    def forget_baseline(self) -> None:
        """The next test on the shared cluster begins with the state that it finds."""
        baseline, self._baseline = self._baseline, None
        if baseline is not None and self.leased is not self.shared:  # else it is still needed
            shutil.rmtree(baseline[0].directory, ignore_errors=True)

    def close(self) -> None:
        """Close all clusters."""
        for cluster in list(self._clusters):
            self._discard(cluster)

    def _cluster(self, arguments: Mapping[str, Any]) -> Cluster:
        wanted = Cluster(launcher=self._launcher, **arguments)
        for cluster in self._clusters:
            if cluster.options == wanted.options:
                self._clusters.remove(cluster)
                self._clusters.append(cluster)
                return cluster
        for cluster in list(self._clusters):
            wants_its_port = wanted.options.port and cluster.options.port
            is_full = len(self._clusters) >= _CLUSTERS_MAX
            if cluster is not self.shared and (is_full or wants_its_port):
                self._discard(cluster)
        self._clusters.append(wanted.start())
        return wanted

    def _discard(self, cluster: Cluster) -> None:
        self._clusters.remove(cluster)
        if cluster is self.shared:
            self.shared = self._baseline = None
        cluster.close()

    # -- hooks ------------------------------------------------------------------------------------

    @pytest.hookimpl(tryfirst=True)
    def pytest_fixture_setup(self, fixturedef: pytest.FixtureDef[Any]) -> None:
        """A fixture of a wider scope may change the state that tests begin with."""
        if fixturedef.scope != "function":
            self.forget_baseline()

    pytest_fixture_post_finalizer = pytest_fixture_setup

    @pytest.hookimpl(hookwrapper=True)
    def pytest_runtest_makereport(self, item: pytest.Item) -> Generator[None, Any, None]:
        """Note the clients that the test has left open."""
        report = (yield).get_result()
        if self._left_open:  # on the report, which xdist carries to the terminal
            self.left_open_by = dict.fromkeys(self._left_open, item.nodeid) | self.left_open_by
            report.kafka_clients_left_open, self._left_open = self._left_open, []

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtest_teardown(self) -> None:
        """End the faults before fixtures close their clients, which would wait for the brokers."""
        if self.leased is not None:
            with suppress(ClusterError):  # the reset reports it; fixtures must be torn down
                self.leased.faults.end_all()
