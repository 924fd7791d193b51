"""Tests the simulated name service through the function with which nodes and clients connect."""

import asyncio
import socket
from collections.abc import Iterator

import pytest

from minikafka.channel.tcp import connect_tcp
from minikafka.sim.loop import SimLoop, simulation
from minikafka.sim.name_service import LookupFault


@pytest.fixture
def loop() -> Iterator[SimLoop]:
    with simulation() as loop:
        for name in ("one", "two"):
            server = loop.machine(name).start(lambda: loop.create_server(asyncio.Protocol, port=1))
            loop.run_until_complete(server)
        yield loop


def reached(loop: SimLoop, name: str) -> str:
    transport, _ = loop.run_until_complete(connect_tcp(asyncio.Protocol, name, 1))
    return transport.peer_machine


def test_records_let_machines_swap_and_give_up_their_names(loop: SimLoop) -> None:
    loop.name_service.records |= {"one": loop.machine("two"), "two": None}
    assert reached(loop, "one") == "two"
    assert reached(loop, loop.machine("one").address) == "one"
    with pytest.raises(socket.gaierror):
        reached(loop, "two")


@pytest.mark.parametrize(("askers", "machine"), [(None, "two"), (["elsewhere"], "one")])
def test_stale_name_misleads_its_askers_until_the_fault_ends(loop, askers, machine) -> None:
    fault = LookupFault(["one"], askers, stale={"one": loop.machine("two")})
    with loop.name_service.suffering(fault):
        assert reached(loop, "one") == machine
    assert reached(loop, "one") == "one"


def test_hanging_name_fails_late_and_delays_no_other_name(loop: SimLoop) -> None:
    with loop.name_service.suffering(LookupFault(["one"], delay_s=8, fails=True)):
        assert (reached(loop, "two"), round(loop.now)) == ("two", 0)
        with pytest.raises(socket.gaierror):
            reached(loop, "one")
    assert round(loop.now) == 8
