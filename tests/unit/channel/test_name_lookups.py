"""Name lookups that hang, on real event loops. Only the system's resolver is replaced."""

import asyncio
import socket
import subprocess
import sys
import threading

import pytest

from minikafka.channel.connector import Connector
from minikafka.channel.errors import ConnectFailed
from minikafka.channel.tcp import connect_tcp
from minikafka.runtime import name_lookups
from minikafka.runtime.event_loop import run_in_new_loop
from minikafka.runtime.name_lookups import look_up


class NameServer:
    def __init__(self):
        self.asked = []
        self.ip = "192.0.2.1"
        self.hanging_count = 1000
        self.recovered = threading.Event()

    def getaddrinfo(self, host, *_, **__):
        self.asked.append(host)
        if host == "hanging" and self.asked.count(host) <= self.hanging_count:
            self.recovered.wait()
        if host == "unknown":
            raise socket.gaierror(socket.EAI_NONAME, "Name or service not known")
        return [(socket.AF_INET, socket.SOCK_STREAM, 0, "", (self.ip, 0))]


@pytest.fixture
def names(monkeypatch):
    server = NameServer()
    monkeypatch.setattr(socket, "getaddrinfo", server.getaddrinfo)
    yield server
    server.recovered.set()
    for thread in threading.enumerate():
        if thread.name == "minikafka-lookup":
            thread.join()


@pytest.mark.parametrize("prefers_uvloop", [False, True])
def test_abandoned_lookups_of_a_hanging_name_delay_no_other(names, prefers_uvloop):
    async def main():
        for _ in range(50):
            with pytest.raises(TimeoutError):
                async with asyncio.timeout(0):
                    await look_up("hanging")
        assert await look_up("healthy") == ["192.0.2.1"]
        waiting = asyncio.ensure_future(look_up("hanging"))
        await look_up("healthy")
        assert names.asked.count("hanging") == 1
        names.recovered.set()
        assert await waiting == ["192.0.2.1"]

    run_in_new_loop(main(), prefers_uvloop=prefers_uvloop)


async def test_no_answer_is_cached(names):
    assert await look_up("broker") == ["192.0.2.1"]
    names.ip = "192.0.2.2"
    assert await look_up("broker") == ["192.0.2.2"]
    with pytest.raises(socket.gaierror) as raised:
        await look_up("unknown")
    assert raised.value.errno == socket.EAI_NONAME


async def test_unexpected_error_of_the_resolver_fails_the_lookup(names, monkeypatch):
    def forbidden(*_, **__):
        raise RuntimeError("a test plugin forbids lookups")

    monkeypatch.setattr(socket, "getaddrinfo", forbidden)
    monkeypatch.setattr(threading, "excepthook", lambda _: None)
    with pytest.raises(OSError, match="the resolver failed"):
        await asyncio.wait_for(look_up("broker"), 30)


@pytest.mark.parametrize(
    ("host", "port", "reason"),
    [
        ("empty..label", 9092, "the host name is invalid"),
        pytest.param("::1%" + "a" * 300, 9092, "the host name is invalid", id="long zone"),
        ("::1%\0", 9092, "the address is invalid"),
        ("localhost\0", 9092, "the address is invalid"),
        ("127.0.0.1", 70_000, "the address is invalid"),
        ("127.0.0.1", -1, "the address is invalid"),
    ],
)
async def test_connection_to_a_malformed_address_fails_like_any_other(host, port, reason):
    with pytest.raises(OSError, match=reason):
        await connect_tcp(asyncio.Protocol, host, port)
    with pytest.raises(ConnectFailed, match=reason):
        await Connector().open(host, port, client_id="test", timeout_s=5)


async def test_hanging_lookup_is_repeated_in_a_few_threads(names, monkeypatch):
    monkeypatch.setattr(name_lookups, "_REPEAT_AFTER_S", 0.001)
    names.hanging_count = 1
    assert await look_up("hanging") == ["192.0.2.1"]
    names.hanging_count = 1000
    with pytest.raises(TimeoutError):
        async with asyncio.timeout(0.1):
            await look_up("hanging")
    assert names.asked.count("hanging") - 1 <= 3


def test_hanging_lookup_does_not_delay_the_exit():
    program = """
import asyncio, socket, threading
from minikafka.runtime.event_loop import run_in_new_loop
from minikafka.runtime.name_lookups import look_up
socket.getaddrinfo = lambda *_, **__: threading.Event().wait()
async def main():
    await asyncio.wait([asyncio.ensure_future(look_up("hanging"))], timeout=0.01)
run_in_new_loop(main(), prefers_uvloop=True)
"""
    subprocess.run([sys.executable, "-c", program], check=True, timeout=60)
