"""Runs the JVM that its arguments name, and forks a minikafka node for each of its connections.

A run needs thousands of nodes, and most of a normal start is spent on imports. The first line on a
connection holds the arguments of `_run_node` as JSON, and each later line is a call to the `Probe`.
"""

import asyncio
import gc
import hashlib
import importlib
import json
import marshal
import os
import pkgutil
import signal
import socket
import subprocess
import sys
import traceback
from pathlib import Path
from typing import Any, NoReturn
from unittest.mock import patch

import minikafka.protocol
import minikafka.server
from long_runs.upstream.probe import Probe
from minikafka.commands import minikafka_broker
from minikafka.server.node.broker import Broker
from minikafka.server.settings.keys.node import NodeSettings


def _import_everything() -> None:
    for package in (minikafka.protocol, minikafka.server):
        for module in pkgutil.walk_packages(package.__path__, package.__name__ + "."):
            if not module.name.endswith("__main__"):
                importlib.import_module(module.name)
    patch("minikafka.server.node.process.pin_modules", lambda *_, **__: None).start()
    # As a line in the file, this would be one more config than the tests count.
    patch.object(NodeSettings.minikafka_emulate_kafka, "default", True).start()
    for name in ("source", "types"):
        patch(f"minikafka.protocol.{name}.compile", _compile_once).start()
    gc.freeze()


def _compile_once(source: str, name: str, mode: str) -> Any:
    """Compile a codec, or load it from the working directory if another node has compiled it."""
    file = Path(hashlib.sha256((name + source).encode()).hexdigest())
    if not file.exists():
        unfinished = file.with_suffix(f".{os.getpid()}")
        unfinished.write_bytes(marshal.dumps(compile(source, name, mode)))
        unfinished.replace(file)
    return marshal.loads(file.read_bytes())


def _fork_nodes(server: socket.socket) -> NoReturn:
    signal.signal(signal.SIGCHLD, signal.SIG_IGN)
    while True:
        with server.accept()[0] as link:
            if os.fork() == 0:
                server.close()
                os._exit(_run_node(link, *json.loads(link.makefile().readline())))


def _run_node(
    link: socket.socket, properties: str, log: str, jvm_options: str, principals: dict[str, str]
) -> int:
    descriptor = os.open(log, os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o644)
    os.dup2(descriptor, 1)
    os.dup2(descriptor, 2)
    if jvm_options:
        os.environ["KAFKA_OPTS"] = jvm_options
    sys.argv = ["minikafka-broker", properties]
    link.sendall(_line(result=os.getpid()))
    start = Broker.start
    tasks = []

    async def start_with_probe(node: Broker) -> None:
        probe = Probe(node, principals)
        # The original socket stays open, so the JVM sees its end only when the process exits.
        tasks.append(asyncio.create_task(_serve(probe, link.dup())))
        await start(node)
        probe.started()

    with patch.object(Broker, "start", start_with_probe):
        return minikafka_broker()


async def _serve(probe: Probe, link: socket.socket) -> None:
    reader, writer = await asyncio.open_connection(sock=link)
    async for line in reader:
        method, *arguments = json.loads(line)
        try:
            result = getattr(probe, method)(*arguments)
            writer.write(_line(result=await result if asyncio.iscoroutine(result) else result))
        except Exception:  # noqa: BLE001 (the JVM raises it in the test)
            writer.write(_line(error=traceback.format_exc()))


def _line(**fields: object) -> bytes:
    return json.dumps(fields).encode() + b"\n"


def main(java: list[str]) -> int:
    """Run the JVM. As the first process of a PID namespace, this one ends all nodes by exiting."""
    _import_everything()
    with socket.create_server(("127.0.0.1", 0)) as server:
        os.environ["UPSTREAM_NODES_PORT"] = str(server.getsockname()[1])
        if os.fork() == 0:
            _fork_nodes(server)
    return subprocess.call(java)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
