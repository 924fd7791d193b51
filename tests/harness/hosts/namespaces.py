"""Simulates several hosts with Linux network namespaces and a router that can drop packets.

This needs root and iproute2. A router rule silently drops the packets from one host to another and
leaves the opposite direction alone, so a network partition can be one-way or two-way.
"""

import os
import secrets
import shutil
import subprocess
import sys
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Self

_ISOLATED = "MINIKAFKA_IN_OWN_NAMESPACES"


def available() -> bool:
    return os.geteuid() == 0 and shutil.which("ip") is not None


def isolate_this_process() -> None:
    """Start this program again in network, mount and process namespaces of its own.

    Its addresses then cannot collide with the machine's, and however it ends, the kernel removes
    its child processes and its networks. The function returns only in the new program.
    """
    if os.environ.get(_ISOLATED) is None:
        sys.stdout.flush()
        os.environ[_ISOLATED] = "1"
        unshare = ["unshare", "--net", "--pid", "--mount-proc", "--kill-child"]
        os.execvp(unshare[0], [*unshare, sys.executable, *sys.orig_argv[1:]])
    Path("/run/netns").mkdir(exist_ok=True)
    subprocess.run(["mount", "-t", "tmpfs", "namespaces", "/run/netns"], check=True)
    _ip("link", "set", "lo", "up")


def _ip(*words: str) -> None:
    done = subprocess.run(["ip", *words], capture_output=True, text=True, check=False)
    if done.returncode:
        raise RuntimeError(f"ip {' '.join(words)}: {done.stderr.strip()}")


class Network:
    """`count` network namespaces.

    `hosts` has their addresses, and `outside` that of this process.
    """

    def __init__(self, count: int) -> None:
        self._name = f"mk{os.getpid()}-{secrets.token_hex(2)}"
        self._prefix = f"10.{secrets.choice(range(100, 250))}"
        self._count = count
        self._dropped: list[tuple[str, str]] = []
        self._router = f"{self._name}-r"

    @property
    def outside(self) -> str:
        return f"{self._prefix}.0.2"

    @property
    def hosts(self) -> list[str]:
        return [f"{self._prefix}.{number}.2" for number in range(1, self._count + 1)]

    @property
    def hosts_and_launchers(self) -> list[tuple[str, Sequence[str]]]:
        """The address and the launcher command of each host, for `RunningCluster`."""
        return [
            (host, ("ip", "netns", "exec", self._namespace(number)))
            for number, host in enumerate(self.hosts, 1)
        ]

    def _namespace(self, number: int) -> str:
        return f"{self._name}-{number}"

    def _interface(self, number: int) -> str:
        return f"{self._name}h{number}"[-15:]

    def __enter__(self) -> Self:
        _ip("netns", "add", self._router)
        try:
            forward = "echo 1 > /proc/sys/net/ipv4/ip_forward"
            _ip("netns", "exec", self._router, "sh", "-c", forward)
            self._connect(0, ())
            _ip("route", "add", f"{self._prefix}.0.0/16", "via", f"{self._prefix}.0.1")
            for number in range(1, self._count + 1):
                namespace = self._namespace(number)
                _ip("netns", "add", namespace)
                inside = ("-n", namespace)
                self._connect(number, inside)
                _ip(*inside, "link", "set", "lo", "up")
                _ip(*inside, "route", "add", "default", "via", f"{self._prefix}.{number}.1")
        except RuntimeError:
            self.close()
            raise
        return self

    def _connect(self, number: int, inside: Sequence[str]) -> None:
        """Create a veth pair between the router and a host."""
        here, there = self._interface(number), f"r{number}"
        _ip("link", "add", here, "type", "veth", "peer", "name", there, "netns", self._router)
        if inside:
            _ip("link", "set", here, "netns", inside[1])
        _ip(*inside, "addr", "add", f"{self._prefix}.{number}.2/24", "dev", here)
        _ip(*inside, "link", "set", here, "up")
        _ip("-n", self._router, "addr", "add", f"{self._prefix}.{number}.1/24", "dev", there)
        _ip("-n", self._router, "link", "set", there, "up")

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        """Delete the namespaces, which also removes their interfaces and routes."""
        for number in range(1, self._count + 1):
            subprocess.run(
                ["ip", "netns", "del", self._namespace(number)], capture_output=True, check=False
            )
        subprocess.run(["ip", "netns", "del", self._router], capture_output=True, check=False)

    @contextmanager
    def without_address(self, host: str) -> Iterator[None]:
        """Take a host's address away during the block, as Docker does when a container exits."""
        number = self.hosts.index(host) + 1
        inside = ("-n", self._namespace(number))
        address = (f"{host}/24", "dev", self._interface(number))
        _ip(*inside, "addr", "del", *address)
        yield
        _ip(*inside, "addr", "add", *address)
        _ip(*inside, "route", "add", "default", "via", f"{self._prefix}.{number}.1")

    def drop(self, source: str, destination: str) -> None:
        """Drop the packets from `source`, or from "all", to `destination` until `heal`."""
        self._rule("add", source, destination)
        self._dropped.append((source, destination))

    def heal(self) -> None:
        while self._dropped:
            self._rule("del", *self._dropped.pop())

    def _rule(self, verb: str, source: str, destination: str) -> None:
        rule = ("from", source, "to", destination, "blackhole")
        _ip("-n", self._router, "rule", verb, *rule)
