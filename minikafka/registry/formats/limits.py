"""Limits the size of schemas and the work of parsing and comparing them."""

from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from itertools import islice
from typing import Final

from minikafka.registry.formats.schema import SchemaTooLargeError, shortened

MAX_SCHEMA_BYTES: Final = 1_000_000
MAX_TOTAL_BYTES: Final = 4_000_000
"""The limit for a schema together with all its dependencies."""
MAX_DEPENDENCY_COUNT: Final = 1000
MAX_DEPTH: Final = 128
"""The limit for nested brackets in a schema, and for nested types in a comparison."""
MAX_NAME_LENGTH: Final = 500
"""The limit for the full name of a type, which is repeated in the name of everything inside it."""
MAX_STEP_COUNT: Final = 500_000
MAX_REASON_COUNT: Final = 50


def check_name_length(full_name: str) -> None:
    if len(full_name) > MAX_NAME_LENGTH:
        raise SchemaTooLargeError(
            f"The name {full_name[:50]!r}... has more than {MAX_NAME_LENGTH} characters."
        )


class Budget:
    """Limits the work of one computation by counting its steps and its recursion depth.

    Unlike a timeout, this gives the same result on every machine.
    """

    def __init__(self) -> None:
        self._step_count = 0
        self._depth = 0

    def spend(self, step_count: int = 1) -> None:
        self._step_count += step_count
        if self._step_count > MAX_STEP_COUNT:
            raise SchemaTooLargeError(
                f"The schema is too complex: checking it takes more than {MAX_STEP_COUNT:,} steps."
            )

    @contextmanager
    def nested(self) -> Iterator[None]:
        """Count one step, and one more level of recursion for the duration of the `with` block.

        Raises `SchemaTooLargeError` if there are too many steps or levels.
        """
        self.spend()
        if self._depth >= MAX_DEPTH:
            raise SchemaTooLargeError(f"Types are nested more than {MAX_DEPTH} levels deep.")
        self._depth += 1
        try:
            yield
        finally:
            self._depth -= 1


@contextmanager
def bounded_recursion() -> Iterator[None]:
    """Convert a RecursionError in the `with` block to `SchemaTooLargeError`.

    This is needed because third-party libraries do not limit their recursion depth with a `Budget`.
    """
    try:
        yield
    except RecursionError:
        raise SchemaTooLargeError("The schema's types are nested too deeply.") from None


def bounded_reasons(compare: Callable[[], Iterable[str]]) -> list[str]:
    """Run `compare`, and return at most `MAX_REASON_COUNT` of the incompatibilities that it
    reports.

    If the comparison exceeds a limit on its work or depth, the schemas count as incompatible, with
    the reason `TOO_COMPLEX`.
    """
    try:
        with bounded_recursion():
            return [shortened(reason) for reason in islice(compare(), MAX_REASON_COUNT)]
    except SchemaTooLargeError as error:
        return [f"TOO_COMPLEX: The schemas could not be compared. {error}"]
