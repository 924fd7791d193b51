"""The simulated name service, which resolves host names to machines and can be slow or wrong.

A machine's name resolves to that machine at once, unless a record or a fault says otherwise.
"""

import asyncio
import socket
from collections.abc import Collection, Iterator, Mapping
from contextlib import contextmanager
from typing import NamedTuple

from minikafka.sim.process import LoopServices, Machine


class LookupFault(NamedTuple):
    """A fault of the lookups of some names.

    Attributes:
        askers: The names of the machines whose lookups are affected, or None for all machines.
        delay_s: The duration of a lookup. The end of the fault does not shorten a running lookup.
        fails: Whether the lookup ends with an error.
        stale: The machines that names resolve to, in place of the right ones.
    """

    names: Collection[str]
    askers: Collection[str] | None = None
    delay_s: float = 0.0
    fails: bool = False
    stale: Mapping[str, Machine] = frozendict()


class NameService:
    """Answers `getaddrinfo`. `records` maps a name to its machine, or to None if it is unknown."""

    def __init__(self, loop: LoopServices) -> None:
        self.records: dict[str, Machine | None] = {}
        self._loop = loop
        self._faults: list[LookupFault] = []

    @contextmanager
    def suffering(self, fault: LookupFault) -> Iterator[None]:
        """Apply a fault to the lookups that begin inside the `with` block."""
        self._faults.append(fault)
        try:
            yield
        finally:
            self._faults.remove(fault)

    async def look_up(self, asker: Machine, name: str) -> str:
        """Return an address to connect to, or raise `socket.gaierror`."""
        faults = [
            each
            for each in self._faults
            if name in each.names and (each.askers is None or asker.name in each.askers)
        ]
        if not faults and name not in self.records:
            return name
        if delay_s := max((each.delay_s for each in faults), default=0.0):
            await asyncio.sleep(delay_s)
        machine = self.records.get(name, self._loop.machines.get(name))
        for fault in faults:
            if fault.fails:
                raise socket.gaierror(socket.EAI_AGAIN, "Temporary failure in name resolution")
            machine = fault.stale.get(name, machine)
        if machine is None:
            raise socket.gaierror(socket.EAI_NONAME, "Name or service not known")
        self._loop.note("lookup", asker.name, name, machine.name)
        return machine.address

    def machine_at(self, address: str) -> str:
        """Return the name of the machine at an address. A machine's name is an address too."""
        machines = self._loop.machines.values()
        return next((each.name for each in machines if each.address == address), address)
