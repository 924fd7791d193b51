"""Makes one function of the product raise an exception that no code expects."""

import asyncio
from collections.abc import Callable
from dataclasses import dataclass
from math import inf
from typing import Any

import pytest


class InjectedError(Exception):
    """Stands for a bug, or for a lack of memory."""


@dataclass
class Injection:
    """`count` is the number of calls that have failed so far."""

    times: float
    count: int = 0

    def end(self) -> None:
        self.times = 0


def inject(
    patch: pytest.MonkeyPatch,
    owner: object,
    name: str,
    *,
    on: Any = None,
    when: Callable[..., object] = lambda *arguments: True,
    times: float = inf,
) -> Injection:
    """Fail up to `times` calls of a function, if `when` accepts their positional arguments.

    With `on`, only the calls in that simulated node fail.
    """
    original, injection = getattr(owner, name), Injection(times)

    def is_on_node() -> bool:
        loop: Any = asyncio.get_running_loop()
        return bool(loop.current is on.machine.process)

    def failing(*arguments: Any, **options: Any) -> Any:
        if injection.count < injection.times and (on is None or is_on_node()) and when(*arguments):
            injection.count += 1
            raise InjectedError(name)
        return original(*arguments, **options)

    patch.setattr(owner, name, failing)
    return injection
