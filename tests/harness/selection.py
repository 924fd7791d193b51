"""A pytest plugin that divides the tests between `make test` and `make test-rest`, and orders them.

`--part=essential` runs the tests that `tests/essential.txt` lists, in its order, and imports no
other test file. `--part=rest` runs all others, so the two parts run each test once, and a new test
needs no entry anywhere. Paths on the command line replace the part.
"""

from collections.abc import Iterable, Sequence
from itertools import chain, zip_longest
from pathlib import Path

import pytest

LIST = "tests/essential.txt"
"""The path is relative to pytest's root directory, as are the ids of tests."""
OWN_TARGETS = ("browser", "interop", "long_runs", "operating", "test_docs.py", "test_tidy.py")
"""These have their own targets, so pytest collects them only if the command line names them."""
LONGEST_SUITES = ("tests/simulation/", "tests/mutants/", "tests/testing/", "tests/property/")


def _entries(config: pytest.Config) -> list[str]:
    """Return the entries of the list, as prefixes of test ids."""
    lines = (line.strip() for line in (config.rootpath / LIST).read_text().splitlines())
    return [f"tests/{line}" for line in lines if line and not line.startswith("#")]


def _contains(outer: str, inner: str) -> bool:
    return inner == outer or inner.startswith((f"{outer}/", f"{outer}::", f"{outer}["))


def _selects(entry: str, item: pytest.Item) -> bool:
    if not _contains(entry, item.nodeid):
        return False
    return "::" in entry or item.get_closest_marker("slow") is None


def _part(config: pytest.Config) -> str | None:
    part: str | None = config.getoption("part")
    return None if config.getoption("file_or_dir") else part


def _balanced(items: Iterable[pytest.Item]) -> list[pytest.Item]:
    """Alternate the files that mostly wait for broker processes with the files that compute.

    The longest suites come first, so that the workers finish together.
    """
    waiting: dict[Path, list[pytest.Item]] = {}
    computing: dict[Path, list[pytest.Item]] = {}
    for item in sorted(items, key=lambda item: not item.nodeid.startswith(LONGEST_SUITES)):
        files = waiting if item.nodeid.startswith("tests/cluster/") else computing
        files.setdefault(item.path, []).append(item)
    pairs = zip_longest(computing.values(), waiting.values(), fillvalue=())
    return list(chain.from_iterable(chain.from_iterable(pairs)))


def _essential(config: pytest.Config, items: Sequence[pytest.Item]) -> dict[pytest.Item, None]:
    """Return the listed tests in the order of the list. An entry that selects none is an error."""
    chosen = {
        entry: [each for each in items if _selects(entry, each)] for entry in _entries(config)
    }
    is_narrowed = any(config.getoption(name, None) for name in ("lf", "ignore", "area"))
    if (stale := [entry for entry in chosen if not chosen[entry]]) and not is_narrowed:
        # Unlike an exception, a report reaches the user from a worker of xdist.
        message = f"These entries select no test: {', '.join(stale)}"
        config.hook.pytest_collectreport(report=pytest.CollectReport(LIST, "failed", message, None))
    return dict.fromkeys(chain.from_iterable(chosen.values()))


class _EarlyFailures:
    """Names a failed test at once, because pytest shows the failures only at the end of a run."""

    def __init__(self, terminal: pytest.TerminalReporter) -> None:
        self._terminal = terminal

    @pytest.hookimpl(trylast=True)
    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        if report.failed:
            self._terminal.line(f"\nFAILED {report.nodeid}", red=True)


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption(
        "--part", choices=["essential", "rest"], help=f"run the tests in {LIST}, or all others"
    )


def pytest_sessionstart(session: pytest.Session) -> None:
    plugins = session.config.pluginmanager
    if _part(session.config) and (terminal := plugins.get_plugin("terminalreporter")):
        plugins.register(_EarlyFailures(terminal))


def pytest_ignore_collect(collection_path: Path, config: pytest.Config) -> bool | None:
    if collection_path.parent == config.rootpath / "tests" and collection_path.name in OWN_TARGETS:
        return True
    if _part(config) != "essential":
        return None
    path = collection_path.relative_to(config.rootpath).as_posix()
    is_needed = any(_contains(path, entry) or _contains(entry, path) for entry in _entries(config))
    return None if is_needed else True


@pytest.hookimpl(tryfirst=True)  # Options such as -k would make an entry look stale.
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    match _part(config):
        case "essential":
            items[:] = _essential(config, items)
        case "rest":
            essential = _essential(config, items)
            items[:] = _balanced(item for item in items if item not in essential)
        case _:
            items[:] = _balanced(items)
