"""A pytest plugin that fails a test if an exception is left to one of its event loops.

asyncio and uvloop only log an exception from a callback or from a task that nobody awaits, and the
simulation only collects it. A test that provokes one uses the fixture `expected_loop_errors`, or
gives its loop an exception handler.

Only the loops that a test or its fixtures create count, and only until they close. The garbage
collector reports the futures of other loops at any later time, and closing a simulation kills its
processes in the middle of their work.
"""

import asyncio
import traceback
from collections.abc import Callable, Generator
from contextlib import suppress
from functools import wraps
from typing import Any
from weakref import WeakSet

import pytest

from minikafka.sim.loop import SimLoop

_LOOP_CLASSES: list[type] = [asyncio.BaseEventLoop, SimLoop]
with suppress(ImportError):  # Windows lacks it.
    import uvloop

    _LOOP_CLASSES.append(uvloop.Loop)


class _Watcher:
    def __init__(self, patch: pytest.MonkeyPatch) -> None:
        self._own_loops: WeakSet[asyncio.AbstractEventLoop] = WeakSet()
        self._errors: list[str] = []
        for each in _LOOP_CLASSES:
            _call_before(patch, each, "__init__", lambda loop, *_: self._own_loops.add(loop))
            _call_before(patch, each, "close", self._own_loops.discard)
            _call_before(patch, each, "call_exception_handler", self._note)

    def _note(self, loop: asyncio.AbstractEventLoop, context: dict[str, Any]) -> None:
        handler = loop._handler if isinstance(loop, SimLoop) else loop.get_exception_handler()
        error = context.get("exception")
        # Some versions of asyncio report it if a stream server's handler is cancelled at teardown.
        is_cancelled_handler = isinstance(error, asyncio.CancelledError) and (
            "StreamReaderProtocol" in context["message"]
        )
        if loop in self._own_loops and handler is None and not is_cancelled_handler:
            # Keeping the exception itself would keep the objects in its frames alive.
            lines = [] if error is None else traceback.format_exception(error)
            self._errors.append("".join([f"{context['message']}\n", *lines]))

    def _check(self, item: pytest.Item) -> None:
        errors, self._errors = self._errors, []
        if errors and "expected_loop_errors" not in getattr(item, "fixturenames", ()):
            heading = f"the test left {len(errors)} errors to its event loops; the first is:"
            pytest.fail(f"{heading}\n{errors[0]}", pytrace=False)

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtest_logstart(self) -> None:
        self._own_loops.clear()
        self._errors.clear()

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_call(self, item: pytest.Item) -> Generator[None]:
        yield
        self._check(item)

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_teardown(self, item: pytest.Item) -> Generator[None]:
        yield
        self._check(item)


def _call_before(
    patch: pytest.MonkeyPatch, owner: type, name: str, observe: Callable[..., None]
) -> None:
    method = getattr(owner, name)

    @wraps(method)
    def observed(*arguments: object, **keywords: object) -> object:
        observe(*arguments)
        return method(*arguments, **keywords)

    patch.setattr(owner, name, observed)


def pytest_configure(config: pytest.Config) -> None:
    patch = pytest.MonkeyPatch()
    config.add_cleanup(patch.undo)
    config.pluginmanager.register(_Watcher(patch))


@pytest.fixture
def expected_loop_errors() -> None:
    """Let a test leave exceptions to its event loops."""
