"""A pytest plugin that names each failed test at once, and finally says how to repeat it.

`.ci/run` copies the lines that start with `REPEAT:` into its summary.
"""

import os
import shlex
import sys

import pytest

_COMMANDS_MAX = 20
_OPTIONS = ("--timeout=", "--hypothesis-seed=", "-pharness.loops", "--loop=")
_VARIABLES = ("PYTHONHASHSEED", "MINIKAFKA_APACHE_VERSION", "MINIKAFKA_INTEROP_TARGET")


def name_of(report: pytest.TestReport | pytest.CollectReport) -> str:
    """Return the id that selects a test, without the group that xdist may have appended."""
    name, at, group = report.nodeid.rpartition("@")
    return name if at and group.isidentifier() else report.nodeid


class _EarlyFailures:
    """pytest shows the failures only at the end of a run, which can be many minutes later."""

    def __init__(self, terminal: pytest.TerminalReporter) -> None:
        self._terminal = terminal

    @pytest.hookimpl(trylast=True)
    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        if report.failed:
            self._terminal.line(f"\nFAILED {name_of(report)}", red=True)


def pytest_sessionstart(session: pytest.Session) -> None:
    plugins = session.config.pluginmanager
    is_long = session.config.getoption("part", None) and not session.config.getoption("file_or_dir")
    if is_long and (terminal := plugins.get_plugin("terminalreporter")):
        plugins.register(_EarlyFailures(terminal))


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter) -> None:
    stats = terminalreporter.stats
    names = dict.fromkeys(map(name_of, stats.get("failed", []) + stats.get("error", [])))
    variables = [
        f"{name}={shlex.quote(os.environ[name])}" for name in _VARIABLES if name in os.environ
    ]
    config = terminalreporter.config
    python = sys.executable.removeprefix(f"{config.rootpath}{os.sep}")
    options = [each for each in config.invocation_params.args if each.startswith(_OPTIONS)]
    for name in list(names)[:_COMMANDS_MAX]:
        command = shlex.join([python, "-m", "pytest", *options, name])
        terminalreporter.line(" ".join(["REPEAT:", *variables, command]))
