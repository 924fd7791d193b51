"""Marks the SDK's `prepare` methods, which cost no more for many payloads than for one.

An application's `prepare` may download something for each payload, or fail because of one, so it
receives one batch at a time. See docs/design/sdk.md#small-batches.
"""

from collections.abc import Callable
from types import MethodType
from typing import Final, TypeGuard

_MARK: Final = "_accepts_runs"


def accepts_runs[F: Callable[..., object]](prepare: F) -> F:
    """Let a `prepare` method receive the payloads of a whole run of batches."""
    # The mark names its function, because `functools.wraps` copies it to a user's wrapper.
    setattr(prepare, _MARK, prepare)
    return prepare


def is_marked(prepare: object) -> TypeGuard[MethodType]:
    """Return whether `prepare` is a bound method whose own function has `accepts_runs`."""
    function = prepare.__func__ if type(prepare) is MethodType else None
    return function is not None and getattr(function, _MARK, None) is function
