"""A pytest plugin that divides the tests between four targets of the Makefile, and orders them.

`--part=essential` runs the tests that `tests/essential.txt` lists, in its order, and imports no
other test file. Of the other tests, `--part=weekly` runs those with the mark `weekly`,
`--part=slow` those with the mark `slow`, and `--part=rest` all that remain. The parts thus run each
test once, and a new test needs no entry anywhere. Paths on the command line replace the part.

`make test-weekly` takes a few minutes. It checks that the tests find the slow planted bugs in
`tests/mutants` and that each probe fails without its setting, and runs the benchmarks' slow tests.
"""

from collections.abc import Iterable, Sequence
from itertools import chain, zip_longest
from pathlib import Path

import pytest

LIST = "tests/essential.txt"
"""The path is relative to pytest's root directory, as are the ids of tests."""
OWN_TARGETS = (
    "browser",
    "interop",
    "long_runs",
    "operating",
    "test_docs.py",
    "test_packaging.py",
    "test_promises.py",
    "test_releasing.py",
    "test_tidy.py",
)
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


def _part_by_marks(item: pytest.Item) -> str:
    return next(filter(item.get_closest_marker, ("weekly", "slow")), "rest")


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption(
        "--part",
        choices=["essential", "rest", "slow", "weekly"],
        help=f"run the tests in {LIST}, or a part of the others",
    )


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
    for item in items:
        if item.get_closest_marker("weekly"):
            item.add_marker(pytest.mark.slow)
    match _part(config):
        case None:
            items[:] = _balanced(items)
        case "essential":
            items[:] = _essential(config, items)
        case part:
            essential = _essential(config, items)
            others = (item for item in items if item not in essential)
            items[:] = _balanced(item for item in others if _part_by_marks(item) == part)
