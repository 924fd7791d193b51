"""Counts the entries in the tables of running nodes, and names the reference cycles left behind."""

import gc
from collections import Counter, deque
from types import FrameType, FunctionType, MemberDescriptorType, MethodType
from typing import Any

_CONTAINERS = (dict, list, set, frozenset, tuple, deque)
_PACKAGES = ("minikafka.server", "minikafka.channel", "minikafka.runtime")


def cycles() -> Counter[str]:
    """Free the objects that only reference cycles keep, and count the node's members of those."""
    gc.set_debug(gc.DEBUG_SAVEALL)
    try:
        gc.collect()
        garbage = {id(each): each for each in gc.garbage}
    finally:
        gc.set_debug(0)
        gc.garbage.clear()
    edges = {key: garbage.keys() & map(id, gc.get_referents(garbage[key])) for key in garbage}
    names = {key: _name(each) for key, each in garbage.items()}
    garbage.clear()
    gc.collect()
    return Counter(
        name
        for key, name in names.items()
        if name.startswith(_PACKAGES) and _reaches_itself(key, edges)
    )


def _name(thing: object) -> str:
    if isinstance(thing, FrameType):
        return f"{thing.f_globals.get('__name__')}.{thing.f_code.co_qualname}"
    named = thing if isinstance(thing, FunctionType | MethodType) else type(thing)
    return f"{named.__module__}.{named.__qualname__}"


def _reaches_itself(start: int, edges: dict[int, set[int]]) -> bool:
    seen: set[int] = set()
    frontier = {start}
    while frontier and start not in seen:
        frontier = {target for each in frontier for target in edges[each]} - seen
        seen |= frontier
    return start in seen


def tables() -> Counter[str]:
    """Count the objects of each class of a node, and the entries of the containers in them."""
    counts: Counter[str] = Counter()
    for thing in gc.get_objects():
        kind = type(thing)
        if str(kind.__module__).startswith(_PACKAGES):
            counts[kind.__name__] += 1
            for name, value in _attributes(thing).items():
                counts[f"{kind.__name__}.{name}"] += _entries(value)
    return counts


def _attributes(thing: object) -> dict[str, object]:
    slots = {
        name: getattr(thing, name, None)
        for base in type(thing).__mro__
        for name, member in vars(base).items()
        if isinstance(member, MemberDescriptorType)
    }
    return {**slots, **getattr(thing, "__dict__", {})}


def _entries(value: Any, depth: int = 3) -> int:
    if not depth or not isinstance(value, _CONTAINERS):
        return 0
    inner = value.values() if isinstance(value, dict) else value
    return sum(1 + _entries(each, depth - 1) for each in inner)
