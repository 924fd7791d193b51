"""The arguments of a drill."""

import os
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from contextlib import AbstractContextManager
from dataclasses import KW_ONLY, dataclass

from minikafka.testing.timing import Duration, seconds


@dataclass(frozen=True)
class Plan:
    """What to run and what it promises. docs/reference/drill.md#arguments explains the fields.

    The constructor raises TypeError or ValueError for an invalid argument.
    """

    command: Sequence[str | os.PathLike[str]]
    topic: str
    _: KW_ONLY
    group: str
    record: Callable[[int], object]
    results: Callable[[], Iterable[object]]
    outputs: Collection[str] = ()
    key: Callable[[int], object] | None = None
    dead_letter_topic: str | None = None
    env: Mapping[str, object] | None = None
    cwd: str | os.PathLike[str] | None = None
    once: bool = False
    ordered: bool = False
    outages: Collection[Callable[[], AbstractContextManager[object]]] = ()
    include: Collection[str] = ()
    skip: Collection[str] = ()
    timeout: Duration = 90

    def __post_init__(self) -> None:
        __tracebackhide__ = True
        for name in ("command", "outputs", "outages", "include", "skip"):
            value = getattr(self, name)
            if isinstance(value, str | bytes) or not isinstance(value, Collection):
                raise TypeError(f"{name} must be a list, not {value!r}")
        for name in ("record", "results", *(() if self.key is None else ["key"])):
            if not callable(value := getattr(self, name)):
                raise TypeError(f"{name} must be a function, not {value!r}")
        if any(isinstance(each, AbstractContextManager) for each in self.outages):
            raise TypeError("outages must be functions that return a context manager")
        if not (self.command and self.group):
            raise ValueError("the command and the group must not be empty")
        if self.topic in (*self.outputs, self.dead_letter_topic):
            raise ValueError(f"the input {self.topic} cannot be an output or the dead-letter topic")
        if not seconds(self.timeout):
            raise ValueError("the timeout must be greater than 0")

    @property
    def variables(self) -> dict[str, object]:
        """The variables that the commands get in addition to those of the drill's process."""
        # A kill discards buffered output.
        unbuffered = {} if "PYTHONUNBUFFERED" in os.environ else {"PYTHONUNBUFFERED": "1"}
        return {**unbuffered, **(self.env or {})}

    @property
    def can_hinder_work(self) -> bool:
        """Whether any incident can make the service's own work fail."""
        return bool(self.outputs or self.outages)
