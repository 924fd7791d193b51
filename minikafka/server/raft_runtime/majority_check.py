"""Checks whether enough voters may be running to elect a controller.

A node uses this check during shutdown, because all nodes of a cluster are often stopped together.
The last nodes need not wait for a new controller if the other voters refuse connections. A voter
that merely does not respond is assumed to be running.
"""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING

from minikafka.channel.errors import is_refusal

if TYPE_CHECKING:
    from collections.abc import Callable

    from minikafka.server.raft_core.node import RaftNode

_CONNECT_TIMEOUT_S = 0.2
"""The connection timeout. It can be short because a refusal arrives immediately."""


async def majority_may_be_up(
    node: RaftNode, address_of: Callable[[int], tuple[str, int] | None]
) -> bool:
    """Return whether the voters that do not refuse connections, including this node, are a
    majority.
    """
    addresses = [address_of(voter) for voter in node.voters.ids if voter != node.node_id]
    refusals = await asyncio.gather(*(_refuses(*found) for found in addresses if found is not None))
    return len(node.voters.ids) - sum(refusals) >= node.voters.majority


async def _refuses(host: str, port: int) -> bool:
    loop = asyncio.get_running_loop()
    try:
        async with asyncio.timeout(_CONNECT_TIMEOUT_S):
            transport, _ = await loop.create_connection(asyncio.Protocol, host, port)
    except OSError as error:  # This includes TimeoutError.
        return is_refusal(error)
    transport.abort()
    return False
