"""Calls the application's handlers and hooks, which may be plain or async functions."""

import inspect
from collections.abc import Callable
from types import AsyncGeneratorType, CoroutineType, GeneratorType
from typing import Final

from minikafka_client.errors import ConfigError

_GENERATORS: Final = (GeneratorType, AsyncGeneratorType)


class NeverRuns(ConfigError):
    """Raised if a callback that the application supplied is a generator function, because calling
    it would not run its body.
    """

    def __init__(self, function: object) -> None:
        name = getattr(function, "__qualname__", function)
        super().__init__(
            f"{name} is a generator, whose body would never run: remove its `yield`, "
            "and send results with a Producer"
        )


def check_hook(hook: object) -> None:
    """Raise ConfigError (the subclass `NeverRuns`) if the application's callback `hook` is a
    generator function or an async generator function.
    """
    for function in (hook, type(hook).__call__):
        if inspect.isasyncgenfunction(function) or (
            inspect.isgeneratorfunction(function) and not _is_old_coroutine(function)
        ):
            raise NeverRuns(hook)


def _is_old_coroutine(function: object) -> bool:
    code = getattr(function, "__code__", None)
    return code is not None and bool(code.co_flags & inspect.CO_ITERABLE_COROUTINE)


async def call_hook[T](hook: Callable[[T], object], argument: T) -> None:
    """Call the application's callback `hook` with `argument`, and await the result if it is
    awaitable.

    Raise ConfigError (the subclass `NeverRuns`) if the callback returns a generator.
    """
    await complete_call(hook(argument))


async def complete_call(result: object) -> None:
    """Await the value that an application's callback returned, if it is awaitable.

    Raise ConfigError (the subclass `NeverRuns`) if the value is a generator, because the callback's
    body has then not run.
    """
    if inspect.isawaitable(result):
        result = await result
    # An async decorator around an async function can return another coroutine.
    while isinstance(result, CoroutineType):
        result = await result
    if isinstance(result, _GENERATORS):
        raise NeverRuns(result)
