"""A pytest plugin that selects the event loop of async tests: `-p harness.loops --loop uvloop`."""

import asyncio
from collections.abc import Callable

import pytest
import uvloop


def eager_loop() -> asyncio.AbstractEventLoop:
    """Return an asyncio loop that starts tasks eagerly."""
    loop = asyncio.new_event_loop()
    loop.set_task_factory(asyncio.eager_task_factory)
    return loop


LOOPS: dict[str, Callable[[], asyncio.AbstractEventLoop]] = {
    "asyncio": asyncio.new_event_loop,
    "uvloop": uvloop.new_event_loop,
    "eager": eager_loop,
}


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--loop", choices=LOOPS, default="asyncio", help="the loop of async tests")


def pytest_asyncio_loop_factories(
    config: pytest.Config,
) -> dict[str, Callable[[], asyncio.AbstractEventLoop]]:
    name = config.getoption("loop")
    return {name: LOOPS[name]}
