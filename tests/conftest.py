"""Keeps a whole run short and steady: both cores busy, little garbage collection, no deadlines."""

import gc
from itertools import chain, zip_longest


def pytest_configure(config):
    gc.set_threshold(20_000, 10, 10)
    if config.pluginmanager.has_plugin("hypothesispytest"):  # `make sdk-pythons` has none
        from hypothesis import HealthCheck, settings

        # Both go by wall time, of which a busy machine has little.
        settings.register_profile(
            "unhurried",
            settings.default,
            deadline=None,
            suppress_health_check=[HealthCheck.too_slow],
        )
        settings.load_profile("unhurried")


def pytest_collection_modifyitems(items):
    """Files that mostly wait for broker processes take turns with files that compute."""
    waiting, computing = {}, {}
    for item in items:
        files = waiting if item.nodeid.startswith("tests/cluster/") else computing
        files.setdefault(item.path, []).append(item)
    pairs = zip_longest(computing.values(), waiting.values(), fillvalue=())
    items[:] = chain.from_iterable(chain.from_iterable(pairs))


def pytest_collection_finish():
    """Collected tests live to the end; without this every full collection walks them again."""
    gc.collect()
    gc.freeze()
