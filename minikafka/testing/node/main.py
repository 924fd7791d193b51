"""The entry point of a node process.

The process runs the commands that arrive on its control channel, and exits when the channel closes.
"""

import asyncio
import gc
import inspect
import os
import socket
from collections.abc import Callable, Mapping
from typing import Any, Final

from minikafka.protocol.errors import KafkaError
from minikafka.runtime.system import raise_descriptor_limit
from minikafka.runtime.tasks import Scope
from minikafka.runtime.tracebacks import traceback_text
from minikafka.testing.errors import ClusterError, NotReadyError
from minikafka.testing.ipc.control import READ_BYTES, new_unpacker, pack
from minikafka.testing.ipc.shared_files import EventLog
from minikafka.testing.ipc.specs import NodeSpec
from minikafka.testing.node.agent import Agent
from minikafka.testing.node.network import Network, NodeLoop

_YOUNG_OBJECTS: Final = 20_000

Commands = Callable[[str], Callable[..., Any]]
"""Returns the function that executes the command with a given name."""


def run_node(control: socket.socket, fields: Any, conditions: Mapping[str, Any]) -> None:
    """Run a node of a test cluster until the socket `control` closes. `fields` holds the node's
    startup parameters as a plain tuple.

    `conditions` maps the names of test kit commands to their arguments. These commands run before
    the broker starts, for example to apply the faults that are already active.
    """
    spec = NodeSpec(*fields)
    events = EventLog(spec.directory, spec.node_id)
    gc.set_threshold(_YOUNG_OBJECTS)
    gc.enable()
    raise_descriptor_limit()
    loop = NodeLoop()
    loop.network = Network(spec, events.notes)

    def exit_on_failure(name: str, error: BaseException) -> None:
        events.add("broker", f"exits: {error!r}")
        os._exit(1)

    async def run() -> None:
        agent = Agent(spec, loop.network, events)
        for command, arguments in conditions.items():
            agent.command(command)(*arguments)
        scope = Scope("node", exit_on_failure)
        scope.spawn(agent.run(), "broker")
        await serve_commands(control, agent.command)

    loop.run_until_complete(run())


async def serve_commands(control: socket.socket, find: Commands) -> None:
    """Execute the commands that arrive on `control`, one at a time, until it closes."""
    reader, writer = await asyncio.open_connection(sock=control)
    unpacker = new_unpacker()
    try:
        while data := await reader.read(READ_BYTES):
            unpacker.feed(data)
            for number, command, arguments in unpacker:
                writer.write(pack((number, *await _execute(find, command, arguments))))
    except ConnectionError:
        return  # The test process was killed during a call.


async def _execute(find: Commands, command: str, arguments: Any) -> tuple[str | None, object]:
    try:
        result = find(command)(*arguments)
        return None, await result if inspect.isawaitable(result) else result
    except (NotReadyError, KafkaError) as error:
        return NotReadyError.__name__, str(error)
    except (ValueError, TypeError) as error:
        return ValueError.__name__, str(error)
    except ClusterError as error:
        return ClusterError.__name__, str(error)
    except Exception as error:  # noqa: BLE001  # It is raised again in the test process.
        return ClusterError.__name__, f"{command} failed in a node:\n{traceback_text(error)}"
