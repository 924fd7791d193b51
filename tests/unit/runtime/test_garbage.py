"""Full collections run only when the heap has doubled."""

from types import SimpleNamespace

import pytest

from minikafka.runtime import garbage


@pytest.mark.parametrize(
    ("millions", "collected_at"),
    [([0.2, 0.5, 1.6, 1.8, 1.9], [1.8]), ([20, 25, 39, 41, 42, 60], [41]), ([9, 2, 4.1], [4.1])],
)
def test_collection_waits_for_the_heap_to_double(monkeypatch, millions, collected_at):
    heap, collections = [], []
    fake_sys = SimpleNamespace(maxsize=1 << 60, getallocatedblocks=lambda: heap[-1] * 1e6)
    monkeypatch.setattr(garbage, "sys", fake_sys)
    monkeypatch.setattr(
        garbage, "gc", SimpleNamespace(collect=lambda: collections.append(heap[-1]))
    )
    bound = garbage.GarbageBound()
    for size in millions:
        heap.append(size)
        bound.collect_if_due()
    assert collections == collected_at
