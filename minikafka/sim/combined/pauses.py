"""Parts that make background work on short logs pause as it does on long ones."""

import asyncio
from typing import Any
from unittest.mock import patch

from minikafka.runtime.slices import Steps
from minikafka.server.log.directories import future_log
from minikafka.server.replication.storage import alter_log_dirs, cleaner_pace
from minikafka.sim.cluster.parameters import pick
from minikafka.sim.combined.world import World
from minikafka.sim.runner import Part, Patches


class ShortSlices(Part):
    """Ends time slices at random steps, from rarely to always. Without it, no slice ever ends."""

    def __init__(self, world: World) -> None:
        self._share = pick(world.loop.stream("slices").random, (0.02, 0.1, 0.3, 1.0))
        for node in world.cluster.nodes.values():
            node.machine.slice_end_share = self._share

    def patches(self) -> Patches:
        return [patch.object(cleaner_pace, "STEPS_PER_SLICE", round(1 / self._share))]


class SlowMoves(Part):
    """Makes a move between log directories copy a few batches at a time, and sometimes stall."""

    def __init__(self, world: World) -> None:
        self._world = world
        self._random = world.loop.stream("slow moves").random

    def patches(self) -> Patches:
        def load(*logs: Any) -> Steps[None]:
            if not self._world.is_calm:
                yield lambda: asyncio.sleep(2.0 if self._random() < 0.15 else 0.15)
            yield from future_log.load_next_batches(*logs)

        return [
            patch.object(future_log, "COPY_STEP_BYTES", 400),
            patch.multiple(alter_log_dirs, COPY_STEP_BYTES=120, load_next_batches=load),
        ]
