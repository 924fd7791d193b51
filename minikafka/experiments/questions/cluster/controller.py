"""Measures what very many partitions cost a controller."""

from collections.abc import AsyncIterator
from tempfile import TemporaryDirectory
from typing import Final

from minikafka.experiments.answer import Answer, Bars, Claim
from minikafka.experiments.experiment import Environment, Experiment, Options, measurement
from minikafka.experiments.lab.lone_controller import lone_controller
from minikafka.experiments.lab.meters import cpu_s, peak_resident_mb, resident_mb
from minikafka.experiments.table import Figure, Row, Table, ratio

_COUNTS: Final = (10_000, 100_000, 1_000_000)
_BROKERS: Final = 30
_PER_TOPIC: Final = 1_000
_FETCH_TIMEOUT_S: Final = 2
"""The default of `controller.quorum.fetch.timeout.ms`."""


@measurement(
    Environment.CPU_TIME,
    {
        "partitions": "partitions",
        "peak": "peak memory (MB)",
        "create_s": "creation (CPU s)",
        "pause_s": "longest pause (CPU s)",
        "fence_s": "fencing (CPU s)",
        "restart_s": "restart (CPU s)",
        "memory": "memory after the restart (MB)",
    },
)
async def cost(options: Options) -> AsyncIterator[Row]:
    """This measurement shows how the partition count affects a controller.

    One controller process manages 30 imitated brokers, which register but store nothing. The
    experiment creates topics of 1,000 partitions with three replicas, and fences one broker. It
    reads the peak memory and the longest pause so far, and then kills and restarts the controller.
    A pause is the CPU time that the controller uses while another client's request waits. A million
    partitions are measured only with `--full`, and need 2 GB of memory.
    """
    for count in _COUNTS if options.full else _COUNTS[:-1]:
        yield await measure_controller(count)


async def measure_controller(count: int) -> Row:
    """Measure a new controller with `count` partitions, which is a multiple of 1,000."""
    with TemporaryDirectory(prefix="minikafka-bench-") as directory:
        async with lone_controller(directory) as controller:
            pids = controller.pids
            epochs = {id_: await controller.register(id_) for id_ in range(1, _BROKERS + 1)}
            empty_s = cpu_s(pids)
            for number in range(count // _PER_TOPIC):
                await controller.create_topic(f"topic-{number}", _PER_TOPIC, replicas=3)
            created_s = cpu_s(pids)
            await controller.heartbeat(1, epochs[1], want_fence=True)
            row = {
                "partitions": count,
                "create_s": created_s - empty_s,
                "fence_s": cpu_s(pids) - created_s,
                "peak": peak_resident_mb(pids),
                "pause_s": await controller.longest_pause_s(),
            }
        async with lone_controller(directory) as controller:
            await controller.heartbeat(2, epochs[2])
            pids = controller.pids
            return {**row, "restart_s": cpu_s(pids), "memory": resident_mb(pids)}


def explain(cost: Table) -> Answer:
    most = cost.largest("partitions")
    few, many = cost.row(most / 10), cost.row(most)
    each_kb = ratio(1000 * (many.memory - few.memory), 0.9 * most)
    ceiling = Figure(round(ratio(most * _FETCH_TIMEOUT_S, many.pause_s), -4))
    return Answer(
        summary="""A controller's memory and CPU time grow in proportion to the number of
            partitions. The ceiling is set by its longest pause, which must stay below the quorum's
            timeout of two seconds.""",
        finding=f"""With {few.partitions} partitions, a controller needs {few.restart_s} s of CPU
            time to restart, and then holds {few.memory} MB. With {most}, it needs {many.restart_s}
            s and {many.memory} MB.

            A controller does two jobs without serving requests in between: it collects the records
            for a snapshot, and it changes the leader or ISR of every partition of a broker that it
            fences. The longest pause was {many.pause_s} s. If a pause exceeds
            `controller.quorum.fetch.timeout.ms`, the other voters elect a new leader. At this rate,
            that happens at about {ceiling} partitions.""",
        advice="""Stay well below that ceiling, because a busy machine lengthens every pause, and
            fewer brokers mean more partitions to change for each one. In a large cluster, run the
            controllers as separate nodes: a node that is also a broker must apply each change to
            its own replicas too. A longer timeout raises the ceiling, but delays the replacement of
            a controller that hangs. Brokers have much lower limits, which the `partitions`
            experiment measures.""",
        charts=[Bars("Longest pause of a controller", cost, "partitions", "pause_s")],
        claims=[
            Claim("Partitions use controller memory. Each used {} kB", each_kb, 0.2, 3),
            Claim(
                "CPU time grows in proportion to the partitions. Creating ten times as many took "
                "{} times as long",
                ratio(many.create_s, few.create_s),
                at_least=5,
                at_most=20,
            ),
            Claim(
                "Pauses grow with the partitions. With ten times as many, the longest pause was {} "
                "times as long",
                ratio(many.pause_s, few.pause_s),
                at_least=2,
            ),
        ],
    )


EXPERIMENT: Final = Experiment(
    name="controller",
    question="What do a million partitions cost a controller?",
    expectation="""A controller keeps every partition in memory and runs on one core, so its costs
        should grow with the number of partitions until one job outlasts a timeout.""",
    measurements=(cost,),
    explain=explain,
    quick_s=12,
    full_s=110,
)
