"""Supports runs whose tests find the cluster through an environment variable or a fixed port."""

import os
import sys
from typing import Any

import pytest

from minikafka.testing.address_guard import as_the_kit
from minikafka.testing.errors import ClusterError
from minikafka.testing.pytest_run.options import with_free_ports
from minikafka.testing.pytest_run.pool import ClusterPool
from minikafka.testing.running import RUNNING


class ConfiguredRun:
    """A pytest plugin that starts the run's cluster and puts its address into the environment.

    With xdist, a fixed port belongs to the cluster of the main process, which outlives the workers.
    The constructor raises pytest.UsageError if the cluster cannot start.
    """

    def __init__(self, config: pytest.Config, pool: ClusterPool) -> None:
        self._pool = pool
        self._port = pool.run.fixed_port
        if _is_xdist_worker():
            if self._port and not pool.run.exports_port:
                pool.objection = _objection(self._port)
            pool.run = pool.run._replace(cluster=with_free_ports(pool.run.cluster))
        try:
            self._cluster = pool.share()
            config.add_cleanup(pool.export(self._cluster).undo)
        except (ValueError, ClusterError) as error:
            raise pytest.UsageError(f"minikafka: {error}") from None

    def pytest_report_header(self) -> str:
        """Return a line for pytest's header with the test cluster's address and the names of the
        environment variables that contain it.
        """
        names = ", ".join(self._pool.run.env)
        with as_the_kit():
            return f"minikafka: {self._cluster.bootstrap}" + (f" ({names})" if names else "")

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtest_setup(self) -> None:
        """Clear the event log before every test, because any test may use the cluster without a
        fixture.
        """
        if self._cluster not in RUNNING:
            reason = "resetting the run's cluster failed, or a test has closed it"
            pytest.exit(f"minikafka: cannot continue because {reason}", 1)
        self._cluster.event_log.clear()

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtest_teardown(self) -> None:
        """Keep the changes that a test made to the shared cluster if the test did not get that
        cluster from a fixture.

        To keep them, discard the snapshot that the cluster would otherwise be reset to after later
        tests.
        """
        if self._pool.leased is not self._cluster:
            self._pool.forget_baseline()

    def pytest_terminal_summary(self, terminalreporter: Any, config: pytest.Config) -> None:
        """Add a note to pytest's summary if the xdist workers shared one cluster on a fixed
        port.
        """
        if self._port and config.pluginmanager.has_plugin("dsession"):
            terminalreporter.line(
                f"minikafka: the workers shared the cluster on port {self._port}; "
                "fixtures and minikafka_env used a separate cluster in each worker"
            )


def _objection(port: int) -> str:
    return (
        f"this test inspects the cluster of its xdist worker, but code that uses the fixed port "
        f"{port} reaches another cluster, which all workers share. Let your code read the address "
        "from a variable that you name in minikafka_env, or pass it kafka.bootstrap, or run pytest "
        "without xdist (-n 0)."
    )


def _is_xdist_worker() -> bool:
    """Return whether this process is an xdist worker.

    `config.workerinput` is not set yet, and a nested pytest run inherits the environment variable.
    The function therefore also checks that the process was started with `python -c`, as xdist's
    workers are.
    """
    return "PYTEST_XDIST_WORKER" in os.environ and sys.argv[0] == "-c"
