"""Tests ports that are bound at startup but only accept connections once the broker is ready."""

import socket

import pytest
from unit.network.rig import on_both_loops, run, serving


@on_both_loops
def test_a_port_that_another_process_listens_on_first_is_an_error(loop_name: str) -> None:
    async def main() -> None:
        async with serving(lambda exchange, frame: None) as (server, _):
            port = await server.listen("LATE", "127.0.0.1", 0, accept=False)
            with (
                pytest.raises(OSError, match="already in use"),
                socket.create_server(("127.0.0.1", port)),
            ):
                await server.accept()

    run(loop_name, main())
