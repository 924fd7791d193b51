"""Adds an installation hint to the error for a missing optional dependency."""

from collections.abc import Iterator
from contextlib import contextmanager

from minikafka.extras import install_hint


@contextmanager
def requires_extra(extra: str) -> Iterator[None]:
    """Re-raise a ModuleNotFoundError from the block with the command that installs `extra`."""
    try:
        yield
    except ModuleNotFoundError as error:
        raise ModuleNotFoundError(
            f"{error.name} is not installed; it comes with {install_hint(extra)}", name=error.name
        ) from error
