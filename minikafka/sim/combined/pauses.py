"""Parts that make background work on short logs pause as it does on long ones."""

import asyncio
from typing import Any, Final
from unittest.mock import patch

from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.runtime.slices import Steps
from minikafka.server.log.directories import future_log
from minikafka.server.replication.appending import RecordAppender
from minikafka.server.replication.storage import alter_log_dirs, cleaner_pace
from minikafka.server.replication.storage.creation_queue import LogCreationQueue
from minikafka.sim.cluster.branch_probes import wrap
from minikafka.sim.cluster.parameters import pick
from minikafka.sim.combined.world import World
from minikafka.sim.runner import Part, Patches

FIRST_BATCH: Final = "a batch is not refused because its log is queued for creation"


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


class SlowLogCreation(Part):
    """Leaves new logs queued for a while, as a large topic does, and checks that Produce does not
    wait for them.
    """

    def __init__(self, world: World) -> None:
        self._world = world
        self._random = world.loop.stream("slow log creation").random

    def patches(self) -> Patches:
        def run_later(run: Any, queue: LogCreationQueue) -> None:
            if queue.waiting:
                asyncio.get_running_loop().call_later(0.2 * self._random(), run, queue)

        def append(original: Any, appender: Any, requested: Any, *args: Any) -> Any:
            try:
                return original(appender, requested, *args)
            except KafkaError as error:
                topic = appender._image.topics_by_id.get(requested.topic_id)
                key = topic.name if topic else requested.topic, requested.index
                if error.code is ErrorCode.NOT_LEADER_OR_FOLLOWER:
                    is_queued = key in appender._replicas._new.waiting
                    self._world.findings.require(not is_queued, FIRST_BATCH, f"{key} was refused")
                raise

        return [wrap(LogCreationQueue, "run", run_later), wrap(RecordAppender, "append", append)]
