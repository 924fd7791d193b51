"""A connection knows its age, and that its peer has left even while it does not read."""

import sys

import pytest
from harness.waiting import eventually
from unit.network.rig import OTHER, client, framed, on_both_loops, run, serving, turns


@on_both_loops
@pytest.mark.parametrize("is_reset", [False, True])
@pytest.mark.parametrize("unread", [b"", framed(OTHER)])
def test_a_paused_connection_is_abandoned_once_its_peer_has_left(loop_name, is_reset, unread):
    if unread and sys.platform != "linux":
        pytest.skip("only Linux sees the end behind unread bytes")
    connections = []

    def serve(exchange, _):
        connections.append(exchange.connection)
        exchange.connection.mute()
        exchange.answer([b"!"])

    async def main():
        async with serving(serve) as (_, port), client(port) as older, client(port) as newer:
            for each in (older, newer):
                await each.ask(OTHER)
                await each.send(unread)
            await turns()
            first, second = connections
            assert first.number < second.number
            assert not first.is_abandoned
            older.reset() if is_reset else older.sock.close()
            await eventually(lambda: first.is_abandoned)
            assert not second.is_abandoned

    run(loop_name, main())
