"""The running searches of a broker share one cache size, and an abandoned search frees its part."""

import gc
from random import Random
from types import SimpleNamespace

from minikafka.server.coordinators.group.consumer import pattern_search
from minikafka.server.coordinators.group.consumer.pattern_search import PatternSearch

PATTERN = "[ab]*a[ab]{20}"
NAMES = ["".join(Random(seed).choices("ab", k=40)) for seed in range(100)]
ANYBODY = SimpleNamespace(may=lambda permission, name: True)


def test_searches_share_the_cache_size_and_find_the_same_topics(monkeypatch):
    monkeypatch.setattr(pattern_search, "_SHARED_CACHE_INSTRUCTIONS", 5000)
    running = set()
    searches = [PatternSearch([PATTERN], NAMES, ANYBODY, 0, 0, running) for _ in range(5)]
    for search in searches:
        search.advance()
    while sum(not search.advance() for search in searches):
        held = sum(len(state) for pattern in running for state in pattern._states)
        assert held <= 5000
    expected = {PATTERN: [name for name in NAMES if name[-21] == "a"]}
    assert [search.found for search in searches] == [expected] * 5
    assert not running


def test_abandoned_search_is_freed_without_the_garbage_collector():
    running = set()
    search = PatternSearch([PATTERN], NAMES, ANYBODY, 0, 0, running)
    assert not search.advance()
    assert running
    gc.disable()
    try:
        del search
        assert not running
    finally:
        gc.enable()
