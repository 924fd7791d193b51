"""Tests accepting connections from the kernel's queue."""

import socket
from contextlib import ExitStack

from unit.network.rig import on_both_loops, run, serving

from minikafka.runtime.tasks import yield_to_loop


@on_both_loops
def test_many_connections_are_accepted_in_few_loop_iterations(loop_name: str) -> None:
    async def main() -> None:
        async with serving(lambda exchange, frame: exchange.no_answer()) as (server, port):
            with ExitStack() as stack:
                for _ in range(100):
                    stack.enter_context(socket.create_connection(("127.0.0.1", port)))
                for _ in range(20):
                    await yield_to_loop()
                assert len(server.connections) == 100

    run(loop_name, main())
