"""Calls the application's handlers and hooks, which may be async or not, but no generators."""

import inspect
from collections.abc import Callable
from types import AsyncGeneratorType, CoroutineType, GeneratorType
from typing import Final, TypeVar

from minikafka_client.errors import ConfigError

T = TypeVar("T")

_GENERATORS: Final = (GeneratorType, AsyncGeneratorType)


class NeverRuns(ConfigError):
    """A function of the application has a `yield` in it, so calling it does nothing."""

    def __init__(self, function: object) -> None:
        name = getattr(function, "__qualname__", function)
        super().__init__(
            f"{name} is a generator, whose body would never run: remove its `yield`, "
            "and send results with a Producer"
        )


def check_hook(hook: object) -> None:
    """Raises NeverRuns for what is plainly a generator function."""
    for function in (hook, type(hook).__call__):
        if inspect.isasyncgenfunction(function) or (
            inspect.isgeneratorfunction(function) and not _is_old_coroutine(function)
        ):
            raise NeverRuns(hook)


def _is_old_coroutine(function: object) -> bool:
    code = getattr(function, "__code__", None)
    return code is not None and bool(code.co_flags & inspect.CO_ITERABLE_COROUTINE)


async def call_hook(hook: Callable[[T], object], argument: T) -> None:
    """Call a function of the application, and wait for its end. Raises NeverRuns, too."""
    await complete_call(hook(argument))


async def complete_call(result: object) -> None:
    """Await a function's result if that is awaitable. Raises NeverRuns for a generator."""
    if inspect.isawaitable(result):
        result = await result
    while isinstance(result, CoroutineType):  # from an async decorator around an async function
        result = await result
    if isinstance(result, _GENERATORS):
        raise NeverRuns(result)
