"""Compares how a share group and a consumer group handle slow and failing jobs."""

import asyncio
import logging
from collections import Counter
from collections.abc import Iterator
from itertools import product
from random import Random
from typing import Any, Final

from minikafka.experiments.answer import Answer, Bars, Claim
from minikafka.experiments.experiment import Environment, Experiment, Options, measurement
from minikafka.experiments.lab.simulated_cluster import TOPIC, SimulatedCluster, simulate
from minikafka.experiments.table import Row, Table, ratio
from minikafka_client import ConsumerRecord, Producer, Retry, Service, ShareService

_PARTITION_COUNT: Final = 4
_JOB_COUNT: Final = 400
_SPECIAL_JOB_INTERVAL: Final = 80
_ATTEMPTS: Final = 5
_ARRIVAL_S, _WORK_S, _SLOW_S, _JOINING_S = 0.05, 0.1, 5.0, 20.0
_RETRY: Final = Retry(attempts=_ATTEMPTS, backoff_ms=1_000, backoff_max_ms=1_000)
_DEAD_LETTERS: Final = "dead-letters"
_SETTINGS: Final = {
    # A queue's last delivery is reserved for writing the dead letter.
    "group.share.delivery.count.limit": str(_ATTEMPTS + 1),
    "share.coordinator.state.topic.num.partitions": "1",
    "share.coordinator.state.topic.replication.factor": "1",
    "share.coordinator.state.topic.min.isr": "1",
}
_EVEN, _SLOW, _FAILING = "even", "some slow", "some poisonous"
_SETUPS: Final = {
    f"{kind}, {count} workers": (kind, count) for kind in ("group", "queue") for count in (4, 12)
}


class _Jobs:
    """The producer and the handler of the jobs in one simulation run, which also records how long
    each job waits.

    Each job is one record, whose value is the job's number.
    """

    def __init__(self, cluster: SimulatedCluster, load: str) -> None:
        self._cluster = cluster
        self._load = load
        self._written_s: dict[int, float] = {}
        self._waits_s: list[float] = []
        self._attempts: Counter[int] = Counter()
        self._last_finished: dict[int, int] = {}
        self._overtaken_count = self._finished_count = 0
        self._all_finished = asyncio.Event()

    async def write(self) -> None:
        random = Random(0).random
        async with Producer(self._cluster.bootstrap) as producer:
            for number in range(_JOB_COUNT):
                self._written_s[number] = self._cluster.loop.now
                partition = int(random() * _PARTITION_COUNT)
                await producer.send(TOPIC, b"%d" % number, partition=partition)
                await asyncio.sleep(_ARRIVAL_S)

    async def handle(self, record: ConsumerRecord[Any, Any]) -> None:
        number = int(record.value or b"")
        is_special = (
            self._load != _EVEN and number % _SPECIAL_JOB_INTERVAL == _SPECIAL_JOB_INTERVAL // 2
        )
        if not is_special:
            self._waits_s.append(self._cluster.loop.now - self._written_s[number])
        await asyncio.sleep(_SLOW_S if is_special and self._load == _SLOW else _WORK_S)
        self._attempts[number] += 1
        if is_special and self._load == _FAILING and self._attempts[number] < _ATTEMPTS:
            raise ValueError("this job fails on purpose")
        self._finished_count += 1
        if self._finished_count == _JOB_COUNT:
            self._all_finished.set()
        last = self._last_finished.get(record.partition, -1)
        self._overtaken_count += record.offset < last
        self._last_finished[record.partition] = max(last, record.offset)
        if is_special and self._load == _FAILING:
            raise ValueError("this job fails on purpose, for the last time")

    async def figures(self) -> Row:
        """Wait until every job has finished or failed permanently, and return a table row with the
        jobs' waiting times and the number of jobs that finished out of order.
        """
        await self._all_finished.wait()
        waits_ms = sorted(1000 * each for each in self._waits_s)
        return {
            "median_ms": waits_ms[len(waits_ms) // 2],
            "p99_ms": waits_ms[len(waits_ms) * 99 // 100],
            "late": sum(each > 1000 for each in waits_ms),
            "overtaken": self._overtaken_count,
        }


@measurement(
    Environment.SIMULATION,
    {
        "load": "jobs",
        "setup": "setup",
        "median_ms": "median wait (ms)",
        "p99_ms": "p99 wait (ms)",
        "late": "jobs that wait over 1 s",
        "overtaken": "jobs finished out of order",
    },
)
def waits(options: Options) -> Iterator[Row]:
    """This measurement compares how long jobs wait in a consumer group and in a share group.

    400 jobs of 100 ms each arrive within 20 s, spread randomly over four partitions. In the case
    "some slow", five of the jobs take 5 s. In the case "some failing", five jobs fail five times,
    about a second apart, and then go to a dead-letter topic. Each worker runs one job at a time. A
    worker in the consumer group is a `Service` that preserves the order of each partition, and a
    worker in the queue is a `ShareService`. The waiting time is measured for jobs that are neither
    slow nor failing. It runs from when the job is written until its handler starts.
    """
    # This logger would report every record that goes to the dead-letter topic.
    logger = logging.getLogger("minikafka_client.service")
    level = logger.level
    logger.setLevel(logging.CRITICAL)
    try:
        for load, setup in product((_EVEN, _SLOW, _FAILING), _SETUPS):
            figures = simulate(_work, load, *_SETUPS[setup], settings=_SETTINGS)
            yield {"load": load, "setup": setup, **figures}
    finally:
        logger.setLevel(level)


async def _work(cluster: SimulatedCluster, load: str, kind: str, worker_count: int) -> Row:
    await cluster.create_topic(partitions=_PARTITION_COUNT)
    await cluster.create_topic(_DEAD_LETTERS)
    jobs = _Jobs(cluster, load)
    options: dict[str, Any] = {
        "group": "workers",
        "concurrency": 1,
        "retry": _RETRY,
        "dead_letter_topic": _DEAD_LETTERS,
        "stop_signals": (),
    }

    async def serve() -> None:
        if kind == "queue":
            await ShareService(jobs.handle, cluster.bootstrap, TOPIC, **options).run()
        else:
            await Service(
                jobs.handle,
                cluster.bootstrap,
                TOPIC,
                order="partition",
                isolation_level="read_uncommitted",
                **options,
            ).run()

    for number in range(worker_count):
        cluster.loop.machine(f"worker-{number}").start(serve)
    await asyncio.sleep(_JOINING_S)
    await jobs.write()
    return await jobs.figures()


def explain(waits: Table) -> Answer:
    even, slow, failing = (
        {setup: waits.row(load, setup) for setup in _SETUPS} for load in (_EVEN, _SLOW, _FAILING)
    )
    small_group, group, small_queue, queue = _SETUPS
    return Answer(
        summary="""Use a queue when jobs are independent and vary in duration. If the queue has more
            workers than partitions, a slow or failing job delays almost no other jobs. Use a
            consumer group when order matters.""",
        finding=f"""In a consumer group with four workers, five slow jobs delay
            {slow[small_group].late} other jobs by more than a second. With twelve workers they
            still delay {slow[group].late}, because eight of the workers have no partition. In a
            queue with twelve workers, they delay {slow[queue].late} jobs. A queue with four workers
            is no better than the group ({slow[small_queue].late} delayed jobs), because each
            partition again has only one worker.

            While five failing jobs are being retried, they delay {failing[group].late} other jobs
            in the consumer group and {failing[queue].late} in the queue.""",
        advice=f"""Use a share group (KIP-932) for independent jobs, with several workers per
            partition or several handlers per worker. The drawback is that order is lost. In the
            queue, {slow[queue].overtaken} jobs were overtaken by later jobs from the same
            partition, compared with {slow[group].overtaken} in the consumer group. If only records
            with the same key must stay in order, a `Service` with `order="key"` lets other keys
            overtake a slow job within a consumer group.

            If all jobs take the same time, either kind of group works well. With four workers, 99%
            of the jobs wait at most {even[small_group].p99_ms} ms in the consumer group and
            {even[small_queue].p99_ms} ms in the queue.""",
        charts=[
            Bars("Jobs that wait more than a second", waits, "load", "late", "setup"),
            Bars("99th percentile of the waiting time", waits, "load", "p99_ms", "setup"),
        ],
        claims=[
            Claim(
                "Having more workers than partitions does not help a consumer group. The ratio of "
                "delayed jobs with 12 workers to delayed jobs with 4 workers was {}",
                ratio(slow[group].late, slow[small_group].late),
                at_least=0.9,
            ),
            Claim(
                "In a queue with 12 workers, slow jobs delay few other jobs. The ratio of delayed "
                "jobs in the queue to delayed jobs in the consumer group was {}",
                ratio(slow[queue].late, slow[group].late),
                at_most=0.1,
            ),
            Claim(
                "With one worker per partition, a queue is no better than a consumer group. The "
                "ratio of delayed jobs in the queue to delayed jobs in the consumer group was {}",
                ratio(slow[small_queue].late, slow[small_group].late),
                at_least=0.8,
            ),
            Claim(
                "In a queue, failing jobs delay few other jobs. The ratio of delayed jobs in the "
                "queue to delayed jobs in the consumer group was {}",
                ratio(failing[queue].late, failing[group].late),
                at_most=0.1,
            ),
            Claim(
                "A consumer group preserves order. It finished {} jobs out of order",
                slow[group].overtaken,
                at_most=0,
            ),
            Claim(
                "A queue does not preserve order. It finished {} jobs out of order",
                slow[queue].overtaken,
                at_least=1,
            ),
        ],
    )


EXPERIMENT: Final = Experiment(
    name="queue-or-group",
    question="When is a queue (share group) better than a consumer group?",
    expectation="""A consumer group processes each partition in order, so one slow or failing record
        should delay all records behind it. A queue should let other workers process those records
        in the meantime.""",
    measurements=(waits,),
    explain=explain,
    quick_s=15,
    full_s=15,
    labels={_EVEN: "all equal", _FAILING: "some failing", "group": "consumer group"},
)
