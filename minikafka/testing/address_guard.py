"""Stops a test from inspecting a cluster that the code under test cannot have reached.

With pytest-xdist, a fixed port belongs to one cluster that all workers share, whereas the fixtures
give each worker its own. If nothing has read the address of a worker's cluster, the code under test
uses the shared one, and an assertion that nothing was sent would always pass.
"""

import warnings
from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from typing import Any, Final

from minikafka.testing.errors import ClusterError

_IS_THE_KIT: Final = ContextVar("is_the_kit", default=False)
__tracebackhide__ = True  # Hides these frames in pytest's tracebacks.


class AddressGuard:
    """Knows whether the user's code can have reached one cluster.

    Attributes:
        objection: Why the cluster should not be inspected while its address is unread, or "" if
            nothing speaks against that.
        is_address_read: Whether code other than the test kit has read the cluster's address.
        has_kit_clients: Whether the running test has one of the client fixtures.
    """

    def __init__(self) -> None:
        self.objection = ""
        self.is_address_read = False
        self.has_kit_clients = False

    def check(self) -> None:
        """Raise ClusterError if inspecting the cluster would mislead the test.

        A test with client fixtures may be about those clients alone, so it only gets a warning.
        """
        if self.objection and not self.is_address_read and not _IS_THE_KIT.get():
            if not self.has_kit_clients:
                raise ClusterError(self.objection)
            # With one location, Python reports the warning once per test.
            warnings.warn(f"minikafka: {self.objection}", stacklevel=1)


class _Address:
    """An attribute of a cluster that reveals its address, and tells its `guard` when it is read.

    The value is in the cluster's `__dict__`, like that of a plain attribute.
    """

    def __set_name__(self, owner: type, name: str) -> None:
        self._name = name

    def __get__(self, cluster: Any, owner: type | None = None) -> Any:
        if cluster is None:
            return self
        if self._name not in vars(cluster):
            raise AttributeError(self._name)
        if not _IS_THE_KIT.get():
            cluster.guard.is_address_read = True
        return vars(cluster)[self._name]

    def __set__(self, cluster: Any, value: object) -> None:
        vars(cluster)[self._name] = value

    def __delete__(self, cluster: Any) -> None:
        del vars(cluster)[self._name]


class GuardedAddresses:
    """The attributes from which code can learn a cluster's address, and their `guard`."""

    bootstrap: Any = _Address()
    addresses: Any = _Address()
    bootstraps: Any = _Address()

    def __init__(self) -> None:
        self.guard = AddressGuard()


@contextmanager
def as_the_kit() -> Iterator[None]:
    """Let the block read addresses and inspect clusters without being taken for the user's code."""
    token = _IS_THE_KIT.set(True)
    try:
        yield
    finally:
        _IS_THE_KIT.reset(token)
