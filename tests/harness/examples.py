"""A pytest plugin that chooses the examples of the property tests.

A normal run uses the same examples on every machine. With `--hypothesis-seed=N`, only the property
tests run, on the examples that N selects. `long_runs.property_search` tries many such seeds.

A property test either uses Hypothesis, or is a test in `SEEDED_SUITES` with a parameter `seed`.
"""

from random import Random

import pytest

SEEDED_SUITES = ("tests/property/", "tests/unit/")
"""The seeds of the other suites belong to the simulation, which has its own search."""


def _search_seed(config: pytest.Config) -> str | None:
    seed: str | None = config.getoption("hypothesis_seed", None)
    return seed


def _has_hypothesis(config: pytest.Config) -> bool:
    return hasattr(config.option, "hypothesis_seed")  # A minimal environment can lack it.


def pytest_configure(config: pytest.Config) -> None:
    if not _has_hypothesis(config):
        return
    from hypothesis import HealthCheck, settings
    from hypothesis.internal.conjecture import providers

    # The default profile depends on whether a variable such as CI is set, so it is not the parent.
    # The deadline and the health check measure wall time, so they would fail on a busy machine.
    settings.register_profile(
        "repeatable",
        settings.get_profile("default"),
        derandomize=_search_seed(config) is None,
        database=None,
        deadline=None,
        suppress_health_check=[HealthCheck.too_slow],
    )
    settings.load_profile("repeatable")
    # Hypothesis also draws the literals of the modules that happen to be imported, which depend on
    # the tests that a worker ran before. It has no setting for that.
    vars(providers)["is_local_module_file"] = lambda path: False


@pytest.hookimpl(trylast=True)  # Hypothesis marks its tests first.
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """For a search, keep only the property tests, and replace their seeds."""
    if (search_seed := _search_seed(config)) is None:
        return
    kept = []
    for item in items:
        parameters = item.callspec.params if hasattr(item, "callspec") else {}
        if "seed" in parameters and item.nodeid.startswith(SEEDED_SUITES):
            parameters["seed"] = Random(f"{search_seed} {item.nodeid}").getrandbits(32)
            kept.append(item)
        elif item.get_closest_marker("hypothesis"):
            kept.append(item)
    items[:] = kept


@pytest.hookimpl(tryfirst=True)
def pytest_collection_finish(session: pytest.Session) -> None:
    if _has_hypothesis(session.config):
        from hypothesis import find, strategies

        # On its first use, Hypothesis checks with `gc.get_referrers` that its random generator is
        # referenced. That check cannot see the objects that `conftest.py` is about to freeze.
        find(strategies.booleans(), bool)
