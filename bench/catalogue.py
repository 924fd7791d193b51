"""The table of all benchmark suites, and the rules by which `--only` selects from them.

This module needs only the standard library, so that `python -m bench --help` always works.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from importlib import import_module
from importlib.util import find_spec
from types import ModuleType

MAIN = "bench.main_suites"
"""The module of the suites that run together and share one report."""


@dataclass(frozen=True)
class Suite:
    """A group of benchmark scenarios.

    Unless `module` is `MAIN`, `python -m <module>` runs the suite. That program defines
    `main(words)`, which returns an exit status, and `scenario_names()` if it accepts `--only`.
    `options` names the shared options of `bench.command_line` that the program accepts.
    """

    name: str
    module: str
    description: str
    duration: str
    options: tuple[str, ...] = ("only", "rounds", "reference", "directory", "check")

    def program(self) -> ModuleType:
        spec = find_spec(self.module)
        is_package = spec is not None and spec.submodule_search_locations is not None
        return import_module(f"{self.module}.__main__" if is_package else self.module)

    def scenario_names(self) -> list[str]:
        if self.module == MAIN:
            return [each.name for each in self.program().scenarios_of(self.name)]
        return list(self.program().scenario_names()) if "only" in self.options else []


_CONTESTANTS = ("subject", "reference", "baseline", "interpreter")
_ALL_OPTIONS = ("only", "rounds", *_CONTESTANTS, "directory", "check")
_WITHOUT_KAFKA = ("only", "rounds", "directory", "check")

EVERYDAY = Suite("everyday", MAIN, "typical loads from real clients", "25 min", _ALL_OPTIONS)
CALM = Suite("calm", MAIN, "loads that leave the machine half idle", "22 min", _ALL_OPTIONS)
MICRO = Suite("micro", MAIN, "startup, memory and microbenchmarks", "4 min", _ALL_OPTIONS)
TLS = Suite("tls", MAIN, "three of the everyday loads with TLS", "4 min", _ALL_OPTIONS)
SLOW = Suite("slow", MAIN, "the price of flushing on a slow disk", "8 min", _ALL_OPTIONS)
VARIANTS = Suite(
    "variants", MAIN, "fetch.min.bytes, imports and share workers", "12 min", _ALL_OPTIONS
)
SUITES = (
    EVERYDAY,
    CALM,
    MICRO,
    TLS,
    SLOW,
    VARIANTS,
    Suite("acls", "bench.acls", "the cost of an authorizer", "5 min", _WITHOUT_KAFKA),
    Suite(
        "limits",
        "bench.limits",
        "the largest loads with which one node keeps up",
        "5 min",
        ("only", "rounds", "baseline", "interpreter", "directory"),
    ),
    Suite("cluster", "bench.cluster", "replication and failover", "30 min", _ALL_OPTIONS),
    Suite("storage", "bench.storage", "many partitions, and the restart after a kill", "5 min"),
    Suite(
        "long_turns",
        "bench.long_turns",
        "how long large requests block the event loop",
        "5 min",
        ("only", "directory"),
    ),
    Suite(
        "aged", "bench.aged", "reads, restarts and failovers on old logs", "10 min", _ALL_OPTIONS
    ),
    Suite(
        "neighbours",
        "bench.neighbours",
        "latency beside a heavy client or on a slow disk",
        "16 min",
        _ALL_OPTIONS,
    ),
    Suite("coordinators", "bench.coordinators", "transactions, groups and queues", "8 min"),
    Suite("metrics", "bench.metrics", "the cost of collecting metrics", "2 min", _WITHOUT_KAFKA),
    Suite(
        "scrape",
        "bench.metrics.scrape",
        "how long a large metrics scrape delays clients",
        "1 min",
        ("directory",),
    ),
    Suite("sdk", "bench.sdk", "the SDK, confluent-kafka and aiokafka", "6 min"),
    Suite(
        "commands",
        "bench.commands",
        "produce and consume beside kcat",
        "6 min",
        ("only", "rounds", "directory"),
    ),
    Suite("testing", "bench.testing", "the test kit's fixtures", "1 min", ("rounds", "reference")),
)

Selection = Mapping[Suite, Sequence[str | None]]
"""The names of the selected scenarios of each suite. None stands for the default scenarios."""


class UnknownName(Exception):
    """A value of `--only` matches no suite and no scenario."""


def select(only: Sequence[str]) -> Selection:
    """Return what the values of `--only` select, in the order of `SUITES`."""
    found = dict.fromkeys(match for word in only for match in _matches(word))
    return {
        suite: names
        for suite in SUITES
        if (names := [name for owner, name in found if owner is suite])
    }


def _matches(word: str) -> Sequence[tuple[Suite, str | None]]:
    """Look up `SUITE`, `SUITE/SCENARIO`, `SUITE/PREFIX` or `PREFIX`."""
    first, _, prefix = word.partition("/")
    suite = next((each for each in SUITES if each.name == first.replace("-", "_")), None)
    if suite is None:
        # Several suites have a scenario `start`. Without a suite, the name means the main one.
        main = [each for each in SUITES if each.module == MAIN]
        found = _starting_with(word, main) or _starting_with(word, SUITES)
    elif not prefix or prefix in suite.scenario_names():
        return [(suite, prefix or None)]
    else:
        found = _starting_with(prefix, [suite])
    if not found:
        raise UnknownName(f"no suite or scenario matches {word!r}; --list shows their names")
    return found


def _starting_with(prefix: str, suites: Sequence[Suite]) -> list[tuple[Suite, str]]:
    return [
        (each, name) for each in suites for name in each.scenario_names() if name.startswith(prefix)
    ]
