"""Adds an installation hint to the error for a missing optional dependency."""

from collections.abc import Iterator
from contextlib import contextmanager

from minikafka.extras import install_hint


@contextmanager
def requires_extra(extra: str) -> Iterator[None]:
    """Add an installation hint to a ModuleNotFoundError that is raised in the `with` block.

    The hint is the command that installs the optional dependency group `extra`.
    """
    try:
        yield
    except ModuleNotFoundError as error:
        raise ModuleNotFoundError(
            f"{error.name} is not installed; it comes with {install_hint(extra)}", name=error.name
        ) from error
