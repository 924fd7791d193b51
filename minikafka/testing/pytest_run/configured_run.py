"""A run whose tests reach the cluster as they would a container: by environment or fixed port."""

from __future__ import annotations

import os
import sys
from typing import Any

import pytest

from minikafka.testing.errors import ClusterError
from minikafka.testing.pytest_run.pool import ClusterPool


class ConfiguredRun:
    """Starts the run's cluster and points the environment to it. Raises pytest.UsageError.

    With xdist a fixed port belongs to the main process, which outlives the workers.
    """

    def __init__(self, config: pytest.Config, pool: ClusterPool) -> None:
        self._pool = pool
        self._port = pool.run.cluster.get("port")
        if _is_xdist_worker():
            pool.run = pool.run._replace(cluster={**pool.run.cluster, "port": 0})
        try:
            self._cluster = pool.share()
        except (ValueError, ClusterError) as error:
            raise pytest.UsageError(f"minikafka: {error}") from None
        config.add_cleanup(pool.export(self._cluster).undo)

    def pytest_report_header(self) -> str:
        """Where the cluster is."""
        names = ", ".join(self._pool.run.env)
        return f"minikafka: {self._cluster.bootstrap}" + (f" ({names})" if names else "")

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtest_setup(self) -> None:
        """Any test may use the cluster, whatever fixtures it has."""
        if self._pool.shared is not self._cluster:
            pytest.exit("minikafka: the run's cluster is lost, since its reset has failed", 1)
        self._cluster.event_log.clear()

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtest_teardown(self) -> None:
        """What a test without our fixtures has done stays."""
        if self._pool.leased is not self._cluster:
            self._pool.forget_baseline()

    def pytest_terminal_summary(self, terminalreporter: Any, config: pytest.Config) -> None:
        """Say that the port does not lead to a worker's own cluster."""
        if self._port and config.pluginmanager.has_plugin("dsession"):
            terminalreporter.line(
                f"minikafka: the workers shared the cluster on port {self._port}; "
                "fixtures and minikafka_env led each to one of its own"
            )


def _is_xdist_worker() -> bool:
    """`config.workerinput` is not there yet, and a pytest that a worker's test starts inherits the
    variable. xdist starts workers with `python -c`.
    """
    return "PYTEST_XDIST_WORKER" in os.environ and sys.argv[0] == "-c"
