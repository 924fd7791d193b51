"""Lets an async method run code when it is called, which shows the task that has called it."""

from abc import abstractmethod
from collections.abc import Callable, Coroutine
from functools import update_wrapper
from types import FunctionType, MethodType
from typing import Any

Method = Callable[..., Coroutine[Any, Any, Any]]


class MethodProxy:
    """A proxy that `inspect` and `unittest.mock` take for the coroutine function that it wraps.

    A plain wrapper would need `inspect.markcoroutinefunction`, which is new in Python 3.12.
    """

    def __init__(self, method: Method) -> None:
        self._method = method
        update_wrapper(self, method)

    @property  # type: ignore[misc]  # Only `isinstance` reads it, and nothing assigns to it.
    def __class__(self) -> type:
        return FunctionType

    def __getattr__(self, name: str) -> Any:
        return getattr(self._method, name)

    def __reduce__(self) -> str:
        return self._method.__qualname__  # `copy` and `pickle` refer to functions by name.

    def __get__(self, instance: object, owner: type | None = None) -> Any:
        return self if instance is None else MethodType(self, instance)

    @abstractmethod
    def __call__(self, /, *arguments: Any, **keywords: Any) -> Coroutine[Any, Any, Any]:
        """Return a coroutine that runs the method."""
