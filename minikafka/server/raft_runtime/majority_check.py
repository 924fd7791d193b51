"""Whether enough voters may be up to elect a controller: checked by a node that is about to stop.

The nodes of a cluster are often stopped together. The last ones need not wait for another
controller when the listeners of the other voters refuse connections. A voter that does not answer
may be up.
"""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING

from minikafka.channel.errors import is_refusal

if TYPE_CHECKING:
    from collections.abc import Callable

    from minikafka.server.raft_core.node import RaftNode

_CONNECT_TIMEOUT_S = 0.2
"""A machine that refuses does so at once."""


async def majority_may_be_up(
    node: RaftNode, address_of: Callable[[int], tuple[str, int] | None]
) -> bool:
    """Whether those voters that do not refuse connections, this node included, are a majority."""
    addresses = [address_of(voter) for voter in node.voters.ids if voter != node.node_id]
    refusals = await asyncio.gather(*(_refuses(*found) for found in addresses if found is not None))
    return len(node.voters.ids) - sum(refusals) >= node.voters.majority


async def _refuses(host: str, port: int) -> bool:
    loop = asyncio.get_running_loop()
    try:
        async with asyncio.timeout(_CONNECT_TIMEOUT_S):
            transport, _ = await loop.create_connection(asyncio.Protocol, host, port)
    except OSError as error:  # a TimeoutError is one
        return is_refusal(error)
    transport.abort()
    return False
