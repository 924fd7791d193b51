"""Cuts finished jobs from a queue after the audit, and resets the queue's share group.

The group's state survives the cut, as it can in a power failure. The checkers of the nodes would
report the loss, so they are turned off. After each incident, a worker must receive exactly the jobs
that docs/reference/api/queues.md#after-a-truncation promises.
"""

from collections.abc import Callable, Coroutine
from functools import partial
from typing import Any, Final

from minikafka.sim.cluster.cluster import RECOVERY_TIMEOUT_S
from minikafka.sim.cluster.parameters import pick
from minikafka.sim.cluster.watcher import replicas_of
from minikafka.sim.combined import file_actions
from minikafka.sim.combined.world import World
from minikafka.sim.runner import Part
from minikafka_client import Admin, NewTopic, Producer, ShareConsumer, TopicPartition

PART: Final = "lost jobs"
RESUMES: Final = "a queue resumes where its log was cut, or where it was reset"
BRANCHES: Final = (
    "queue resumed at a cut",
    "queue regrew past its state",
    "queue reset within its log",
    "queue reset beyond its log",
)
_NAME: Final = "queue"
_LOG: Final = f"{_NAME}-0"
_INCIDENT_COUNT: Final = 2


class LostJobs(Part):
    """The part that follows the audit. It does nothing unless the run has the part `PART`."""

    def __init__(self, world: World) -> None:
        self._world = world
        self._random = world.loop.stream(PART).random
        self._leader = pick(self._random, world.brokers)
        self._jobs: dict[int, bytes] = {}
        """The jobs that the log has, by offset."""

    async def check(self) -> None:
        if PART not in self._world.parts:
            return
        self._world.loop.watch = None
        await self._run(self._create)
        await self._run(self._write_and_work, 3)
        for _ in range(_INCIDENT_COUNT):
            await (self._lose_jobs() if self._random() < 0.6 else self._reset_after_election())

    async def _lose_jobs(self) -> None:
        world, node = self._world, self._world.cluster.nodes[self._leader]
        kept, lost_count = dict(self._jobs), pick(self._random, (2, 5))
        *_, (path, size) = node.segments(_LOG)
        await self._run(self._write_and_work, lost_count)
        replicas = None if node.broker is None else replicas_of(node.broker)
        assert replicas is not None, "the broker must have served the worker"
        if replicas.partition(_NAME, 0).log.recovery_point > max(kept) + 1:
            return  # A snapshot has flushed the jobs, so a power failure could not cut them.
        world.log_event(f"{node.machine.name} crashes, and {_LOG} loses {lost_count} jobs")
        node.crash(power=False)
        file_actions.write_files(node, {path: node.disk.mount().read_bytes(path)[:size]})
        self._jobs = kept
        await self._recover()
        # Only a broker that is alone notices the cut in a log that has regrown.
        regrows = len(world.brokers) == 1 and self._random() < 0.5
        world.findings.reach("queue regrew past its state" if regrows else "queue resumed at a cut")
        await self._run(self._write_and_work, lost_count + (1 if regrows else -1))

    async def _reset_after_election(self) -> None:
        self._world.cluster.nodes[self._leader].crash(power=False)
        await self._recover()
        await self._run(self._write, 6)
        is_within = self._random() < 0.7
        offset = max(self._jobs) + (-int(8 * self._random()) if is_within else 2)
        self._world.findings.reach(f"queue reset {'within' if is_within else 'beyond'} its log")
        await self._run(self._reset, offset)
        await self._run(self._work, offset if is_within else 0)

    async def _recover(self) -> None:
        await self._world.cluster.until(RECOVERY_TIMEOUT_S, self._world.describe_unrecovered)

    async def _run(self, client: Callable[..., Coroutine[Any, Any, None]], *numbers: int) -> None:
        world = self._world
        task = world.loop.machine(world.unique(_NAME)).start(partial(client, *numbers))
        await world.cluster.within(RECOVERY_TIMEOUT_S, [task], f"{RESUMES}, but a client waits")

    # -- clients ----------------------------------------------------------------------------------

    async def _create(self) -> None:
        # A broker notices the loss of flushed records, and does not use their offsets again.
        configs = dict.fromkeys(("flush.messages", "flush.ms", "segment.ms"), str(2**63 - 1))
        topic = NewTopic(_NAME, assignments={0: [self._leader]}, configs=configs)
        async with Admin(self._world.cluster.bootstrap) as admin:
            await admin.create_topic(topic, if_not_exists=True)
        await self._reset(0)

    async def _reset(self, offset: int) -> None:
        self._world.log_event(f"the group of {_LOG} is reset to {offset}")
        async with Admin(self._world.cluster.bootstrap) as admin:
            await admin.alter_share_group_offsets(_NAME, {TopicPartition(_NAME, 0): offset})

    async def _write(self, count: int) -> None:
        async with Producer(self._world.cluster.bootstrap) as producer:
            for _ in range(count):
                job = self._world.unique("job").encode()
                self._jobs[(await producer.send(_NAME, job)).offset] = job

    async def _write_and_work(self, count: int) -> None:
        await self._write(count)
        await self._work(sorted(self._jobs)[-count])

    async def _work(self, start_offset: int) -> None:
        wanted = {job for offset, job in self._jobs.items() if offset >= start_offset}
        got: set[bytes | None] = set()
        async with ShareConsumer(self._world.cluster.bootstrap, _NAME, group=_NAME) as consumer:
            while self._jobs[max(self._jobs)] not in got:
                for record in await consumer.next_batch(1_000):
                    got.add(record.value)
                    consumer.accept(record)
            await consumer.commit()
        message = f"a worker missed {len(wanted - got)} jobs, and repeated {len(got - wanted)}"
        self._world.findings.require(got == wanted, RESUMES, message)
