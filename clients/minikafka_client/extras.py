"""Names the optional extra that a failed import belongs to."""

from collections.abc import Iterator
from contextlib import contextmanager

from minikafka.extras import install_hint


@contextmanager
def requires_extra(extra: str) -> Iterator[None]:
    """Wrap the imports of optional packages."""
    try:
        yield
    except ModuleNotFoundError as error:
        raise ModuleNotFoundError(
            f"{error.name} is not installed; it comes with {install_hint(extra)}", name=error.name
        ) from error
