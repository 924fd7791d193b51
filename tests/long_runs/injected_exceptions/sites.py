"""Chooses the calls at which an exception is injected.

A *site* is a pair of a function of the server and a function that it calls. Sampling sites instead
of calls gives a rare roll or truncation the same chance as a fetch.
"""

from collections.abc import Callable
from inspect import CO_ASYNC_GENERATOR, CO_COROUTINE, CO_GENERATOR
from pathlib import Path
from random import Random
from types import CodeType, FrameType
from typing import Final

import minikafka

_PACKAGE: Final = f"{Path(minikafka.__file__).parent}/"
_SERVER: Final = f"{_PACKAGE}server/"
_SIMULATION: Final = f"{_PACKAGE}sim/"
_RESUMABLE: Final = CO_GENERATOR | CO_COROUTINE | CO_ASYNC_GENERATOR
"""The profiler also sees each resumption of such a function as a call."""
_OCCURRENCES: Final = (1, 1, 1, 2, 3, 5)
_EARLIEST_S: Final = (0.0, 0.9, 1.2, 1.5)
"""Which call of a site fails, counted from which time. Later calls find more stored data, but rare
sites have none.
"""


class Sampler:
    """Decides for each call whether it fails. Each site fails at most once.

    `is_wanted` receives the name of a site, and a number between 0 and 1 that the seed has drawn
    for it. The seed also draws which of the site's calls fails. None does once `is_over` is true.
    """

    def __init__(
        self, seed: int, is_wanted: Callable[[str, float], bool], is_over: Callable[[], bool]
    ) -> None:
        self._seed = seed
        self.is_over = is_over
        self._is_wanted = is_wanted
        # Code objects are slow to hash, so the key has their ids. Zero means "never again".
        self._calls_left: dict[tuple[int, int], tuple[int, float]] = {}

    def site_that_fails(self, frame: FrameType, is_eligible: Callable[[float], bool]) -> str | None:
        """Return the site's name if the call that has begun in `frame` is to fail.

        A call does not count unless `is_eligible` accepts the site's earliest virtual time.
        """
        assert frame.f_back is not None, "the scenario calls everything"
        caller, callee = frame.f_back.f_code, frame.f_code
        key = id(caller), id(callee)
        if key not in self._calls_left:
            self._calls_left[key] = self._draw(caller, callee)
        left, earliest_s = self._calls_left[key]
        if not left or not is_eligible(earliest_s) or _is_for_checker(frame):
            return None
        self._calls_left[key] = left - 1, earliest_s
        return _name(caller, callee) if left == 1 and not self.is_over() else None

    def _draw(self, caller: CodeType, callee: CodeType) -> tuple[int, float]:
        is_site = caller.co_filename.startswith(_SERVER) and callee.co_filename.startswith(_PACKAGE)
        # A future's C code also calls `call_soon`, and no caller could repair that future.
        if not is_site or callee.co_flags & _RESUMABLE or callee.co_name == "call_soon":
            return 0, 0.0
        name = _name(caller, callee)
        random = Random(f"{self._seed} {name}")
        occurrence, earliest_s = random.choice(_OCCURRENCES), random.choice(_EARLIEST_S)
        return occurrence if self._is_wanted(name, random.random()) else 0, earliest_s


def _name(caller: CodeType, callee: CodeType) -> str:
    called = callee.co_qualname.replace(".<locals>", "")
    return f"{caller.co_filename.removeprefix(_SERVER)}:{caller.co_name}>{called}"


def _is_for_checker(frame: FrameType) -> bool:
    """Return whether a checker runs the server's code for its own purposes.

    The checkers are in the simulation's subpackages. One that wraps a function is on the stack
    too when it merely calls the original, which it then has in a variable.
    """
    while (outer := frame.f_back) is not None:
        path = outer.f_code.co_filename
        if path.endswith("sim/loop.py"):
            break  # Everything further out only runs the scenario.
        if path.startswith(_SIMULATION) and "/" in path.removeprefix(_SIMULATION):
            held = (
                getattr(each, "__code__", None) or getattr(each, "gi_code", None)
                for each in outer.f_locals.values()
            )
            if frame.f_code.co_filename.startswith(_SERVER) and frame.f_code not in held:
                return True
        frame = outer
    return False
