"""One seeded run of real `ShareService` workers under troubles, with a check of every job.

Run more seeds with `PYTHONPATH=tests python -m simulation.sdk.share_workers.scenario FIRST COUNT`.
"""

import asyncio
import logging
import sys
from collections.abc import Sequence
from contextlib import suppress
from random import Random
from typing import Any, NamedTuple

import pytest
from harness.sdk.consumer_scenario import SETTINGS
from harness.waiting import eventually
from simulation.sdk.share_workers.fleet import DEAD, GROUP, IS_WORKER, JOBS, LOCK_S, Fleet, Job

from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.records import compression
from minikafka.records.errors import CorruptRecordError
from minikafka.server.broker_services.share.delayed_share_fetch import DelayedShareFetch
from minikafka.server.broker_services.share.partition_manager import SharePartitionManager
from minikafka.server.broker_services.share.sessions import ShareSessionCache
from minikafka.sim.cluster.topologies import TOPOLOGIES, make_nodes
from minikafka.sim.loop import SimLoop, simulation
from minikafka_client import (
    Admin,
    ClientError,
    Consumer,
    NewTopic,
    Producer,
    ResourceType,
    TopicPartition,
)

TROUBLES = (
    "crashing job",
    "kills",
    "outage",
    "unreadable batch",
    "recreation",
    "drain",
    "leaders",
    "errors",
    "calm cluster",
)

NONE_LOST = "every job is handled or dead-lettered"
SOUND = "sound jobs are handled"
ONCE = "an undisturbed job runs once"
BOUNDED = "a worker holds no more than it can start"
PROMPT = "no job waits for a draining worker"
SURVIVES = "no error ends a service"

QUEUE_SETTINGS = {
    "auto.create.topics.enable": "false",
    "share.coordinator.state.topic.num.partitions": "1",
    "share.coordinator.state.topic.replication.factor": "1",
    "share.coordinator.state.topic.min.isr": "1",
    "group.share.min.record.lock.duration.ms": "1000",
    "group.share.record.lock.duration.ms": str(int(1000 * LOCK_S)),
    "group.share.min.heartbeat.interval.ms": "500",
    "group.share.heartbeat.interval.ms": "500",
    "group.share.min.session.timeout.ms": "2000",
    "group.share.session.timeout.ms": "2000",
    "group.share.assignment.interval.ms": "0",
}
_LONG_LOCK_S = 9
_WRITE_S = 0.2
"""How long after a last delivery a disturbance can still prevent the dead letter."""


class Outcome(NamedTuple):
    """`excused` counts the jobs that were lost in a way that the protocol cannot prevent."""

    violations: list[str]
    job_count: int
    excused: int


class Run:
    """The parameters, the troubles and the checks of one seed."""

    def __init__(self, loop: SimLoop, troubles: Sequence[str] | None) -> None:
        self.loop = loop
        self.random = random = Random(loop.stream("workers").random())
        self.troubles = troubles or random.sample(TROUBLES, random.choice((1, 1, 2, 4)))
        needs_cluster = "leaders" in self.troubles or "calm cluster" in self.troubles
        topology = "3" if needs_cluster or random.random() < 0.2 else "1"
        self.nodes = make_nodes(
            loop, TOPOLOGIES[topology], SETTINGS | QUEUE_SETTINGS, dynamic_voters=False
        )
        self.limit = random.choice((2, 3, 4, 5, 5, 5, 10))
        self.partition_count = random.randint(1, 3)
        self.names = [f"worker-{each}" for each in range(random.randint(1, 3))]
        self.concurrency = random.choice((1, 4, 16))
        bootstrap = ",".join(node.address for node in self.nodes)
        options = {"start": "earliest", "concurrency": self.concurrency}
        self.fleet = Fleet(loop, bootstrap, random, options)
        self.admin, self.producer = Admin(bootstrap), Producer(bootstrap)
        self.jobs: dict[Job, tuple[int, int]] = {}
        self.last_deliveries: dict[tuple[int, int], float] = {}
        self.error_share = 0.0
        self.violations: list[str] = []
        self.excused = self._next_number = 0

    async def play(self) -> None:
        for node in self.nodes:
            node.start()
        await eventually(lambda: all(node.is_serving for node in self.nodes))
        await self.loop.machine("operator").start(self._operate)

    async def _operate(self) -> None:
        async with self.admin, self.producer:
            configs = {"share.delivery.count.limit": self.limit}
            if "leaders" in self.troubles:  # A lost lock must seem valid until the leader is back.
                configs["share.record.lock.duration.ms"] = 1000 * _LONG_LOCK_S
            await self.admin.alter_configs(ResourceType.GROUP, GROUP, configs)
            await self.admin.create_topic(NewTopic(DEAD, 1, 1))
            await self._create_jobs_topic()
            for name in self.names:
                self.loop.create_task(self.fleet.supervise(name))
            await asyncio.sleep(2.5 * self.random.random())
            if "recreation" in self.troubles:
                await self._recreation()
            others = (each for each in self.troubles if each != "recreation")
            await asyncio.gather(
                self._write(self.random.randint(1, 20), 0.3),
                *(getattr(self, "_" + each.replace(" ", "_"))() for each in others),
            )
            await self._until_finished()
            self._check(await self._dead_letters())

    async def _create_jobs_topic(self) -> None:
        await self.admin.create_topic(NewTopic(JOBS, self.partition_count, len(self.nodes)))

    async def _write(
        self,
        count: int,
        longest_s: float,
        kind: str = "sound",
        *,
        partition: int | None = None,
        producer: Producer | None = None,
    ) -> list[Job]:
        first, random = self._next_number, self.random
        self._next_number += count
        durations = [longest_s * (0.5 + 0.5 * random.random()) for _ in range(count)]
        jobs = [Job(first + n, each, kind) for n, each in enumerate(durations)]
        send = (producer or self.producer).send
        indexes = range(self.partition_count) if partition is None else [partition]
        deliveries = [send(JOBS, job.encode(), partition=random.choice(indexes)) for job in jobs]
        for job, delivery in zip(jobs, deliveries, strict=True):
            written = await delivery
            self.jobs[job] = (written.partition, written.offset)
        return jobs

    # --- troubles

    async def _crashing_job(self) -> None:
        await asyncio.gather(
            self._write(self.random.randint(0, 5), 1.0),
            self._write(1, self.random.choice((0.0, 0.5)), "crashing"),
            self._write(8, 1.0),
        )

    async def _kills(self) -> None:
        for _ in range(self.random.randint(1, 6)):
            await self._write(1, 0.3, self.random.choice(("crashing", "failing", "flaky")))
            await self._write(4, 1.0)
            await asyncio.sleep(self.random.random())
            self.fleet.kill(self.random.choice(self.names))

    async def _outage(self) -> None:
        self.fleet.is_in_outage = True
        await self._write(250, 0.01)
        await asyncio.sleep(4)
        self.fleet.is_in_outage = False

    async def _unreadable_batch(self) -> None:
        async with Producer(self.fleet.bootstrap, compression="lz4") as producer:
            await self._write(10, 0.1, "unreadable", producer=producer)

    async def _recreation(self) -> None:
        """Recreate the topic, so that jobs of both topics run with the same offsets."""
        (old,) = await self._write(1, 4.0, partition=0)
        await eventually(lambda: old in self.fleet.calls)
        await self.admin.delete_topic(JOBS)
        self.jobs.clear()
        await self._create_jobs_topic()
        await self.producer.close()
        await self.producer.start()
        await self._write(1, 9.0, "flaky", partition=0)

    async def _drain(self) -> None:
        await asyncio.sleep(4)
        service = self.fleet.services[self.names[0]]
        if not (assignment := service.health().assignment):
            return
        await self._write(1, 18.0, partition=assignment[0].partition)
        await asyncio.sleep(0.5)
        service.stop()
        await asyncio.sleep(0.1)
        (short,) = await self._write(1, 0.1, partition=assignment[0].partition)
        await asyncio.sleep(4)
        has_idle_worker = len(self.names) > 1 and self.concurrency > 1
        if has_idle_worker and len(self.troubles) == 1 and short not in self.fleet.handled:
            self.violations.append(f"{PROMPT}: {short}")

    async def _leaders(self) -> None:
        """Move a partition's leadership away and back, or restart its leader, during long jobs."""
        await asyncio.sleep(2)
        await self._write(4, 8.0, partition=0)
        await asyncio.sleep(0.3)
        first = (await self.admin.describe_topic(JOBS)).partitions[0]
        replicas, partition = list(first.replicas), TopicPartition(JOBS, 0)
        if self.random.random() < 0.3:
            node = self.nodes[self.random.randrange(3)]
            node.crash(power=False)
            await self._disturb(0.5)
            node.start()
            await self._disturb(6)
        for order in (replicas[::-1], replicas):
            with suppress(ClientError):
                await self.admin.alter_partition_reassignments({partition: order})
                await self.admin.elect_leaders([partition])
            await self._disturb(0.3)
        await asyncio.sleep(0.6)
        await self._write(4, 1.5 * _LONG_LOCK_S, partition=0)

    async def _disturb(self, duration_s: float) -> None:
        for _ in range(int(10 * duration_s)):
            self.fleet.disturbances.append(self.loop.now)
            await asyncio.sleep(0.1)

    async def _calm_cluster(self) -> None:
        await self._write(12, 0.5)

    async def _errors(self) -> None:
        self.error_share = 0.1
        await self._write(4, 2 * LOCK_S)
        await self._write(20, 0.3)
        await asyncio.sleep(8)
        self.error_share = 0.0

    def instrument(self, patch: pytest.MonkeyPatch) -> None:
        """Let brokers inject errors and report last deliveries, and damage lz4 for workers."""
        acknowledge, advance = SharePartitionManager.acknowledge, ShareSessionCache.advance
        acquire, decompress = DelayedShareFetch._acquire_in, compression._decompress_frames

        def refuse_acknowledgement(*arguments: Any) -> None:
            if self.random.random() < self.error_share:
                codes = (ErrorCode.COORDINATOR_NOT_AVAILABLE, ErrorCode.NOT_LEADER_OR_FOLLOWER)
                arguments[-1](KafkaError(self.random.choice(codes)))
            else:
                acknowledge(*arguments)

        def refuse_request(*arguments: Any) -> Any:
            if self.random.random() < self.error_share / 4:
                codes = (ErrorCode.UNKNOWN_SERVER_ERROR, ErrorCode.INVALID_SHARE_SESSION_EPOCH)
                raise KafkaError(self.random.choice(codes))
            return advance(*arguments)

        def note_deliveries(fetch: Any, partition: Any, *rest: Any) -> Any:
            ranges = acquire(fetch, partition, *rest)
            for first, last, count in ranges:
                for offset in range(first, last + 1) if count >= self.limit else ():
                    self.last_deliveries[partition[1], offset] = self.loop.now
            return ranges

        def damage(*arguments: Any) -> bytes:
            if IS_WORKER.get():
                raise CorruptRecordError("lz4: a block is damaged")
            return decompress(*arguments)

        patch.setattr(SharePartitionManager, "acknowledge", refuse_acknowledgement)
        patch.setattr(ShareSessionCache, "advance", refuse_request)
        patch.setattr(DelayedShareFetch, "_acquire_in", note_deliveries)
        patch.setattr(compression, "_decompress_frames", damage)

    # --- checks

    async def _until_finished(self) -> None:
        for _ in range(300):
            await asyncio.sleep(1)
            lags = [
                each.lag for each in (await self.admin.list_share_group_offsets(GROUP)).values()
            ]
            is_busy = any(each.health().in_progress for each in self.fleet.services.values())
            if lags == [0] * self.partition_count and not is_busy:
                return
        self.violations.append(f"{NONE_LOST}: the queue is not finished, its lags are {lags}")

    async def _dead_letters(self) -> set[tuple[int, int]]:
        async with Consumer(self.fleet.bootstrap, DEAD, start="earliest") as consumer:
            headers = [dict(record.headers) async for record in consumer.records(1000)]
        return {
            (int(each["dead-letter.partition"] or 0), int(each["dead-letter.offset"] or 0))
            for each in headers
        }

    def _check(self, dead: set[tuple[int, int]]) -> None:
        fleet, violations = self.fleet, self.violations
        for job, position in self.jobs.items():
            if job in fleet.handled or position in dead:
                continue
            if self._is_excused(job, self.last_deliveries.get(position)):
                self.excused += 1
            else:
                violations.append(f"{NONE_LOST}: {job} at {position}, calls {fleet.calls[job]}")
        violations += [f"{SURVIVES}: {error!r}" for error in fleet.errors]
        if len(self.troubles) > 1:
            return
        (trouble,) = self.troubles
        unhandled = [job for job in self.jobs if job.kind == "sound" and job not in fleet.handled]
        if len(unhandled) > self._sacrifices(trouble):
            violations.append(f"{SOUND}: {len(unhandled)} are not, such as {unhandled[0]}")
        if trouble in ("errors", "leaders", "drain", "calm cluster"):
            calm_from = max(fleet.disturbances, default=0) + 0.5
            for job, calls in fleet.calls.items():
                if len(calls) > 1 and calls[0][0] > calm_from:
                    violations.append(f"{ONCE}: {job}, calls {calls}")
        if trouble in ("errors", "drain", "calm cluster") and fleet.most_held > self.concurrency:
            violations.append(f"{BOUNDED}: {fleet.most_held} jobs for {self.concurrency} handlers")

    def _is_excused(self, job: Job, delivered_at: float | None) -> bool:
        """Return whether something else disturbed the last delivery before its dead letter."""
        if delivered_at is None or any(count >= self.limit for _, count in self.fleet.calls[job]):
            return False
        return any(abs(each - delivered_at) < _WRITE_S for each in self.fleet.disturbances)

    def _sacrifices(self, trouble: str) -> int:
        """Return how many sound jobs a single trouble may send to the dead-letter topic."""
        if trouble == "outage":
            return 0 if self.limit >= 5 else 5 * len(self.names) * (self.concurrency + 4)
        lost_deliveries = {"crashing job": 1, "leaders": 4}
        if trouble == "kills" or lost_deliveries.get(trouble, 0) >= self.limit - 1:
            return len(self.jobs)
        return 0


def run_workers(seed: int, troubles: Sequence[str] | None = None) -> Outcome:
    """Run one seed with the given troubles, or with those that the seed chooses."""
    with simulation(f"workers {seed}") as loop, pytest.MonkeyPatch.context() as patch:
        run = Run(loop, troubles)
        run.instrument(patch)
        loop.run_until_complete(run.play())
        about = f"{run.troubles}, limit {run.limit}, {len(run.names)} x {run.concurrency} handlers"
        violations = [f"{each} ({about})" for each in (*run.violations, *loop.errors)]
        return Outcome(violations, len(run.jobs), run.excused)


if __name__ == "__main__":
    logging.disable()
    first, count = map(int, sys.argv[1:3])
    outcomes = []
    for seed in range(first, first + count):
        outcomes.append(run_workers(seed, sys.argv[3:]))
        sys.stdout.writelines(f"seed {seed}: {each}\n" for each in outcomes[-1].violations[:3])
    jobs, excused = sum(each.job_count for each in outcomes), sum(each.excused for each in outcomes)
    sys.stdout.write(f"{count} seeds, {jobs} jobs, {excused} lost in a disturbed last delivery\n")
    sys.exit(any(each.violations for each in outcomes))
