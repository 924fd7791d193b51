"""Keeps the former names of renamed parameters working as keyword arguments."""

import inspect
from collections.abc import Callable
from functools import wraps
from typing import Any, TypeVar, cast

F = TypeVar("F", bound=Callable[..., Any])


def accepts_old_keyword(old: str, new: str) -> Callable[[F], F]:
    """Return a decorator that lets callers pass the parameter `new` under the keyword `old`.

    Passing both raises TypeError. Type checkers and `inspect.signature` see only the new name.
    """

    def decorate(function: F) -> F:
        def rename(keywords: dict[str, Any]) -> None:
            if new in keywords:
                raise TypeError(f"{function.__qualname__}() got both {new!r} and {old!r}")
            keywords[new] = keywords.pop(old)

        def call(*arguments: Any, **keywords: Any) -> Any:
            if old in keywords:
                rename(keywords)
            return function(*arguments, **keywords)

        # Mocks made with `create_autospec` rely on a coroutine function staying one.
        async def call_async(*arguments: Any, **keywords: Any) -> Any:
            return await call(*arguments, **keywords)

        wrapper = call_async if inspect.iscoroutinefunction(function) else call
        return cast("F", wraps(function)(wrapper))

    return decorate
