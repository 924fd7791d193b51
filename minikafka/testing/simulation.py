"""Tests an application's services against three simulated brokers, in virtual time and with faults.

See docs/testing/services.md. Only the `kafka_simulation` fixture imports this module.
"""

import asyncio
import gc
import logging
import warnings
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Mapping
from contextlib import ExitStack
from functools import partial
from typing import Final

from minikafka.server.settings.presets import TEMPORARY
from minikafka.sim.cluster.cluster import SimCluster, report_logged_exceptions
from minikafka.sim.cluster.parameters import ClusterParameters
from minikafka.sim.errors import NotSimulated
from minikafka.sim.loop import SimLoop, simulation
from minikafka.sim.services.commits import logging_commits
from minikafka.sim.services.rounds import FaultRounds
from minikafka.sim.services.sandbox import Sandbox
from minikafka.sim.services.supervisor import ErrorTypes, Supervisor
from minikafka.testing.errors import ClusterError, WaitTimeout
from minikafka.text.durations import Duration, seconds
from minikafka_client import (
    LATEST,
    Admin,
    ClientError,
    Consumer,
    ConsumerRecord,
    NewTopic,
    TopicPartition,
)

__all__ = ["NotSimulated", "Simulation", "simulate"]


_POLL_S: Final = 1.0
_REBALANCE_MAX_S: Final = 60.0
_REBALANCING: Final = ("PreparingRebalance", "CompletingRebalance", "Assigning", "Reconciling")
_SETTINGS: Final = {
    **TEMPORARY,
    "num.partitions": "3",
    "default.replication.factor": "3",
    "min.insync.replicas": "2",
    "offsets.topic.num.partitions": "1",
    "transaction.state.log.num.partitions": "1",
    "share.coordinator.state.topic.num.partitions": "1",
    "group.initial.rebalance.delay.ms": "0",
    "group.min.session.timeout.ms": "100",
    # Failovers must be faster than the faults are long.
    "broker.session.timeout.ms": "4000",
    "replica.lag.time.max.ms": "5000",
    # An idle cluster would otherwise use most of the CPU time.
    "metadata.max.idle.interval.ms": "0",
    "replica.fetch.wait.max.ms": "2500",
    # A timestamp from the real clock is years ahead of the simulated clock.
    "log.message.timestamp.after.max.ms": str(2**63 - 1),
}


class Simulation:
    """A running simulation, which `simulate` passes to the scenario.

    Attributes:
        bootstrap: The addresses of the brokers. They exist only inside the simulation.
        seed: The seed, which determines the faults and the order of all events.
    """

    def __init__(self, loop: SimLoop, seed: int, settings: dict[str, str]) -> None:
        self._loop = loop
        self._cluster = SimCluster(loop, ClusterParameters("3", settings), is_watched=False)
        self.bootstrap = self._cluster.bootstrap
        self.seed = seed
        self._services: list[Supervisor] = []
        self._rounds = FaultRounds(
            self._cluster, self._services, self._settle, self._until_expelled
        )
        self._topic_count = 0
        self._failure: BaseException | None = None

    async def create_topic(
        self, name: str, partitions: int = 3, *, config: Mapping[str, str | int] | None = None
    ) -> None:
        """Create a topic with three replicas of each partition, and `min.insync.replicas=2`.

        Args:
            name: The name of the topic.
            partitions: The number of partitions.
            config: Topic configs, such as `{"cleanup.policy": "compact"}`.

        Raises:
            BrokerError: The topic exists already, or an argument is invalid.
        """
        # Each topic starts at another broker, so that one cut link can hold back the output for a
        # key without also holding back its input.
        self._topic_count += 1
        replicas = {
            partition: [1 + (self._topic_count + partition + rank) % 3 for rank in range(3)]
            for partition in range(partitions)
        }
        await self._admin.create_topic(NewTopic(name, configs=config or {}, assignments=replicas))

    def start_service(
        self,
        main: Callable[..., Awaitable[object]],
        *args: object,
        restart_on: ErrorTypes = ClientError,
    ) -> None:
        """Run `await main(*args)` as a process on a new machine, and again after each crash.

        Args:
            main: The main function of the service.
            *args: The arguments of `main`. They survive crashes, as a database does.
            restart_on: The exceptions after which the service is restarted. Any other exception
                fails the test, and so does the fifth one since a round of faults began.

        Raises:
            TypeError: `main` is not a function.
        """
        if not callable(main):
            raise TypeError("write start_service(main, *args) instead of calling main yourself")
        name = f"{getattr(main, '__name__', 'service').strip('<>')}-{len(self._services) + 1}"
        service = Supervisor(self._cluster, name, partial(main, *args), restart_on, self._fail)
        self._services.append(service)

    def with_faults[T](self, items: Iterable[T], *, crashes: bool = True) -> AsyncIterator[T]:
        """Inject several rounds of faults, and yield each item when the test should send it.

        Send the items with `post`, because awaiting each record delays the input until the fault is
        over. No fault loses a record that was acknowledged with `acks="all"`.

        These rounds run in random order, each with its share of the items. Before each round, the
        simulation waits up to a minute for groups to finish rebalancing.

        - Brokers are killed, stopped, frozen or isolated, and links are cut, slow or lossy, for up
          to 8 seconds. Meanwhile, a service freezes or receives SIGTERM.
        - A service is cut off from one broker, and loses power before the link heals.
        - A service is killed in the middle of a burst of input.
        - If there are several services, one freezes at an `await` in its handler. It resumes when
          its session has expired and the others have had 8 seconds for its records, or after 90
          seconds. This finds a check followed by an unguarded write.

        Args:
            items: The test's input. Thirty items are enough to keep every round busy.
            crashes: Whether services are also killed, frozen and restarted. If not, three rounds
                affect only brokers and links.

        Returns:
            An iterator over `items`, which ends when the faults are over.

        Raises:
            ValueError: No service has been started.
        """
        if not self._services:
            raise ValueError("call start_service before with_faults")
        return self._rounds.run(list(items), crashes=crashes)

    async def wait_until_consumed(
        self,
        group: str,
        topic: str,
        *,
        timeout: Duration = "3m",  # noqa: ASYNC109  # the same signature as in Cluster
    ) -> None:
        """Wait until a group has committed or acknowledged all records that a topic has now.

        Args:
            group: The id of a consumer group or a share group.
            topic: The name of the topic.
            timeout: The time limit in virtual time.

        Raises:
            WaitTimeout: The group has not finished in time.
        """
        timeout_s = seconds(timeout)
        deadline_s = self._loop.now + timeout_s
        # End offsets would not do, because a partition may end with transaction markers.
        records = await self.records(topic)
        while True:
            offsets = await self._group_offsets(group)
            lag = sum(
                record.offset >= offsets.get(TopicPartition(topic, record.partition), 0)
                for record in records
            )
            if not lag:
                return
            if self._loop.now > deadline_s:
                raise WaitTimeout(
                    f"after {timeout_s:g} s, group {group!r} has not finished {lag} of the "
                    f"{len(records)} records in topic {topic!r}"
                    + ("" if offsets else "; it has no offsets at all, so check its name")
                )
            await asyncio.sleep(_POLL_S)

    async def records(self, topic: str) -> list[ConsumerRecord]:
        """Read a topic with `read_committed`, and wait for its open transactions to end.

        Args:
            topic: The name of the topic.

        Returns:
            The records, ordered by partition and offset.

        Raises:
            BrokerError: The topic does not exist.
        """
        records: list[ConsumerRecord] = []
        consumer = Consumer(self.bootstrap, start="earliest", isolation_level="read_committed")
        async with consumer:
            count = len((await self._admin.describe_topic(topic)).partitions)
            partitions = [TopicPartition(topic, number) for number in range(count)]
            ends = await self._admin.list_offsets(dict.fromkeys(partitions, LATEST))
            consumer.assign(partitions)
            for partition, end in ends.items():
                while await consumer.position(partition) < end.offset:
                    records += await consumer.next_batch(100) or ()
        return sorted(records, key=lambda record: (record.partition, record.offset))

    def note(self, message: str) -> None:
        """Add `message` to the timeline."""
        self._cluster.findings.log_event(message)

    def _timeline(self) -> str:
        lines = [f"{at_s:9.3f} s  {event}" for at_s, event in self._cluster.findings.timeline]
        return "\n".join(
            [f"Timeline of seed {self.seed} (digest {self._loop.digest:08x}):", *lines]
        )

    async def _group_offsets(self, group: str) -> dict[TopicPartition, int]:
        groups = await self._admin.list_groups()
        if any(each.group_id == group and each.group_type == "share" for each in groups):
            offsets = await self._admin.list_share_group_offsets(group)
            return {partition: each.start_offset or 0 for partition, each in offsets.items()}
        return await self._admin.list_group_offsets(group)

    async def _brokers_are_up(self) -> None:
        while self._cluster.describe_down_nodes():  # noqa: ASYNC110  # nodes have no such event
            await asyncio.sleep(0.1)

    async def _settle(self) -> None:
        """Wait until the services have had time to restart, and no group is rebalancing."""
        await self._brokers_are_up()
        deadline_s = self._loop.now + _REBALANCE_MAX_S
        while self._loop.now < deadline_s:
            await asyncio.sleep(2 * _POLL_S)
            if not await self._admin.list_groups(states=_REBALANCING):
                return

    async def _until_expelled(self, address: str) -> None:
        admin = self._admin
        for group in await admin.list_groups():
            is_share = group.group_type == "share"
            describe = admin.describe_share_group if is_share else admin.describe_group
            while True:
                members = (await describe(group.group_id)).members
                if all(member.client_host.lstrip("/") != address for member in members):
                    break
                await asyncio.sleep(_POLL_S)

    def _fail(self, error: BaseException) -> None:
        if self._failure is None:
            self._failure = error
            self._loop.stop()

    async def _play(self, scenario: Scenario) -> None:
        await self._cluster.start(stagger_s=0.01)
        await self._brokers_are_up()
        self._admin = Admin(self.bootstrap)
        await self._admin.start()
        await scenario(self)
        self._loop.stop()

    def _run(self, scenario: Scenario, timeout_s: float) -> BaseException | None:
        """Run `scenario` until it returns or anything fails, and return the first failure."""
        loop = self._loop
        loop.set_exception_handler(
            lambda _, error: self._fail(error.get("exception") or RuntimeError(error["message"]))
        )
        late = WaitTimeout(f"the scenario has not finished after {timeout_s:g} virtual seconds")
        loop.at(timeout_s, self._fail, late)
        loop.machine("test").start(partial(self._play, scenario))
        with report_logged_exceptions(lambda text: self._fail(ClusterError(text))):
            loop.run_forever()
        return self._failure


Scenario = Callable[[Simulation], Awaitable[object]]


def simulate(
    scenario: Scenario,
    *,
    seed: int,
    config: Mapping[str, object] | None = None,
    timeout: Duration = "15m",
) -> str:
    """Start three simulated brokers, and run `await scenario(simulation)`.

    Args:
        scenario: The function that starts the services, sends their input and checks the result.
        seed: The seed. The `kafka_simulation` fixture supplies it.
        config: Settings for all brokers.
        timeout: The time limit in virtual time.

    Returns:
        The timeline of the run. If the scenario or a service raises an exception, that exception
        is raised instead, with the timeline as a note.

    Raises:
        NotSimulated: The code used a thread, a real socket or a subprocess.
        WaitTimeout: The scenario has not finished in time.
        RuntimeError: An event loop is already running.
    """
    __tracebackhide__ = True
    if asyncio._get_running_loop() is not None:
        raise RuntimeError(
            "the simulation has its own event loop; start it from a plain `def` test"
        )
    settings = _SETTINGS | {key: str(value) for key, value in (config or {}).items()}
    gc.collect(1)  # This frees the previous run. The collector is disabled during a run.
    with ExitStack() as patches, simulation(seed) as loop:
        run = Simulation(loop, seed, settings)
        # The patches outlast the loop, because closing it runs the services' `finally` blocks.
        patches.enter_context(Sandbox(loop, run._fail).applied())
        patches.enter_context(logging_commits(run.note))
        try:
            if (failure := run._run(scenario, seconds(timeout))) is not None:
                raise failure
        except BaseException as error:
            run.note("the test fails")
            error.add_note(f"\n{run._timeline()}")
            raise
        finally:
            # Messages from those blocks would describe events that were not part of the run.
            patches.callback(logging.disable, logging.root.manager.disable)
            logging.disable()
            # The blocks also leave coroutines that were never awaited, some in reference cycles.
            patches.enter_context(warnings.catch_warnings(action="ignore", category=RuntimeWarning))
            patches.callback(gc.collect, 0)
        return run._timeline()
