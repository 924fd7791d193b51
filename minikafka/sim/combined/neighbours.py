"""Lets other programs touch a stopped broker's directories at the end of a run.

They add folders, which the broker must keep, and delete the `meta.properties` of its metadata
directory. The broker must refuse to start, and work again with the file that its error describes.
"""

import asyncio
import re
from typing import Final

from minikafka.server.log.formats.checkpoints import META_PROPERTIES
from minikafka.sim.cluster.parameters import pick
from minikafka.sim.combined.file_actions import copy_directories, stopped, write_files
from minikafka.sim.combined.world import World
from minikafka.sim.node import LOG_DIR, BrokerNode
from minikafka.sim.runner import Part

PART: Final = "neighbours"
FOLDERS_KEPT: Final = "a broker deletes only its own folders"
IDENTITY_KEPT: Final = "a node without meta.properties changes nothing and names the way back"
_FOLDERS: Final = (".snapshot", "backup.do-not-delete", "main-0.old-delete", "for.the-future")
_PURGE_S: Final = 2.0


class Neighbours(Part):
    """This follows the audit. It does nothing unless the run has the part `PART`."""

    def __init__(self, world: World) -> None:
        self._world = world

    async def check(self) -> None:
        world = self._world
        # After a part has turned the checkers off, `world.image` is stale.
        if PART not in world.parts or world.loop.watch is None:
            return
        node = world.cluster.nodes[node_id := pick(world.loop.stream(PART).random, world.brokers)]
        files = {f"{path}/{name}/file": b"." for path in node.log_dirs for name in _FOLDERS}
        async with stopped(world, [node_id]):
            write_files(node, files)
            await self._lose_identity(node)
        await asyncio.sleep(_PURGE_S)
        await world.settle()
        lost = [path for path in files if node.disk.names.find(path) is None]
        world.findings.require(not lost, FOLDERS_KEPT, f"{lost} are gone")

    async def _lose_identity(self, node: BrokerNode) -> None:
        path, directories = f"{LOG_DIR}/{META_PROPERTIES}", (LOG_DIR, *node.log_dirs)
        node.disk.mount().unlink(path)
        before, earlier_refusals = copy_directories(node, directories), list(node.refusals)
        node.start()
        await node.down.wait()
        advice = re.search("printf '(.*?)'", error := str(node.failure))
        node.refusals, node.failure = earlier_refusals, None
        if advice and copy_directories(node, directories) == before:
            write_files(node, {path: advice[1].encode().decode("unicode_escape").encode()})
        else:
            self._world.findings.violate(IDENTITY_KEPT, error)
