"""Binding a host name of which this machine has only some addresses."""

import asyncio
import errno
import socket
from contextlib import closing

import pytest
from harness.system_calls import refusing

from minikafka.server.network.port import bind

#: These addresses are reserved for documentation, so no machine has them.
FOREIGN = ["2001:db8::1", "192.0.2.1"]


def bound_hosts(addresses, port=0, *, has_ipv6=True):
    class Loop(asyncio.SelectorEventLoop):
        async def getaddrinfo(self, host, port, **_):
            found = (socket.getaddrinfo(each, port, type=socket.SOCK_STREAM) for each in addresses)
            # No socket has the family AF_UNSPEC, as none has AF_INET6 in a kernel without IPv6.
            missing = {} if has_ipv6 else {socket.AF_INET6: socket.AF_UNSPEC}
            return [(missing.get(family, family), *rest) for (family, *rest), *_ in found]

    async def hosts():
        with closing(await bind(asyncio.Protocol, "name", port)) as server:
            return [each.getsockname()[0] for each in server.sockets]

    with asyncio.Runner(loop_factory=Loop) as runner:
        return runner.run(hosts())


def test_name_is_bound_on_the_addresses_that_the_machine_has():
    assert bound_hosts([FOREIGN[0], "127.0.0.1", FOREIGN[1]]) == ["127.0.0.1"]


def test_name_without_an_address_of_the_machine_fails():
    with pytest.raises(OSError, match="bind on"):
        bound_hosts(FOREIGN)


def test_name_fails_if_the_kernel_lacks_the_family_of_its_address():
    with pytest.raises(OSError, match="bind on"):
        bound_hosts(FOREIGN[:1], has_ipv6=False)


def test_port_that_is_in_use_on_the_remaining_address_fails():
    with (
        socket.create_server(("127.0.0.1", 0)) as other,
        pytest.raises(OSError, match="bind on") as raised,
    ):
        bound_hosts([*FOREIGN, "127.0.0.1"], other.getsockname()[1])
    assert raised.value.errno == errno.EADDRINUSE


@pytest.mark.parametrize("host", ["127.0..1", "x" * 64])
async def test_malformed_name_fails_like_an_unknown_one(host):
    with pytest.raises(OSError, match="host name is invalid"):
        await bind(asyncio.Protocol, host, 0)


async def test_lack_of_descriptors_is_reported_as_such(monkeypatch):
    with monkeypatch.context() as patch:
        patch.setattr("socket.socket.__init__", refusing(errno.EMFILE))
        with pytest.raises(OSError, match="Too many open files"):
            await bind(asyncio.Protocol, "127.0.0.1", 0)
