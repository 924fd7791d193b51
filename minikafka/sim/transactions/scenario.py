"""The `transactions` workload, which runs an exactly-once service and a read_committed consumer
while faults are injected.

A run is short, and all its faults are scheduled within half a second. Half of the faults are
delayed until a moment when a transaction's outcome is decided but its markers are not written yet.

Two or three instances of the service form a consumer group (KIP-848) with dynamic or static
members, and use version 1 or 2 of the transaction protocol (KIP-890). They abort, crash and wake up
as zombies, and their requests arrive out of order. The consumer fetches from random offsets. Power
losses and disk errors occur only in seeds that flush every record.

Within 20 s of the last fault, every instance must commit again, and the group must own all
partitions.
"""

import asyncio
from contextlib import suppress
from functools import partial
from pathlib import PurePosixPath
from typing import Any, Final

from minikafka.protocol.coordinator_records import GROUP as GROUP_RECORDS
from minikafka.protocol.topic_names import CONSUMER_OFFSETS_TOPIC, TRANSACTION_STATE_TOPIC
from minikafka.server.coordinators.transaction import initialization
from minikafka.server.coordinators.transaction.transaction import Transaction, TransactionState
from minikafka.server.log.producers.snapshots import ProducerSnapshots
from minikafka.sim.cluster.branch_probes import wrap
from minikafka.sim.cluster.cluster import RECOVERY_TIMEOUT_S, SimCluster
from minikafka.sim.cluster.log_files import Batch
from minikafka.sim.cluster.parameters import Random, between
from minikafka.sim.cluster.paused_assignments import pause_assignments
from minikafka.sim.cluster.schedule import draw_schedule
from minikafka.sim.loop import SimLoop
from minikafka.sim.runner import Options, Part, Patches, Plan, simulate
from minikafka.sim.transactions.client import ProtocolClient
from minikafka.sim.transactions.consumer import fetch
from minikafka.sim.transactions.group_checker import GroupChecker
from minikafka.sim.transactions.log_records import coordinator_records, describe
from minikafka.sim.transactions.operator import Operator
from minikafka.sim.transactions.parameters import (
    BRANCHES,
    FAULTS,
    GROUP,
    INPUT,
    INPUT_PARTITIONS,
    OUTPUT,
    OUTPUT_PARTITIONS,
    WorkloadParameters,
    random_cluster,
    random_workload,
)
from minikafka.sim.transactions.processor import Processor, Service
from minikafka.sim.transactions.stable_offset_checker import StableOffsetChecker
from minikafka.sim.transactions.transaction_checker import HARMLESS, TransactionChecker

_AIM_S: Final = 0.2
_POLL_S: Final = 0.15


class Transactions(Part):
    """The clients of one simulation of transactions, and the checks of the guarantees that Kafka
    gives them.
    """

    def __init__(self, cluster: SimCluster, workload: WorkloadParameters) -> None:
        self.transactions = TransactionChecker(cluster.findings)
        self._cluster = cluster
        self._service = Service(
            cluster, workload, self.transactions, GroupChecker(cluster.findings)
        )
        self._stable_offsets = StableOffsetChecker(cluster, workload)
        self._operator = Operator(cluster)
        self._prepared = asyncio.Event()
        self.transactions.on_prepare = self._prepared.set
        cluster.partitions.on_commit.append(self._check_batch)
        for kind, action in self._operator.faults.items():
            cluster.fault_injector.workload_faults.setdefault(kind, action)
        cluster.fault_injector.aim = self._aim
        self.machines = [f"p{slot}" for slot in range(len(workload.versions))]

    def patches(self) -> Patches:
        """Start new transactional ids at a high epoch, because no run could exhaust 32,767,
        check which InitProducerId requests abort a transaction, and report the producer snapshots
        that replicas load to the checker.
        """
        epoch = self._service.workload.first_epoch

        def aged(original: Any, state: Any, name: str, known: Transaction, request: Any) -> Any:
            if epoch and known.producer_epoch < 0:
                return known._replace(producer_epoch=epoch)
            return original(state, name, known, request)

        return [
            wrap(initialization, "_next_epoch", aged),
            wrap(initialization, "init_producer_id", self._check_initialization),
            wrap(ProducerSnapshots, "restore", self._restore),
            *pause_assignments(self._cluster),
        ]

    def _check_initialization(self, original: Any, state: Any, request: Any, *args: Any) -> None:
        _, decision, _ = args
        count, known = len(decision.records), state.transactions.get(request.transactional_id)
        original(state, request, *args)
        if known and known.state == TransactionState.ONGOING and len(decision.records) > count:
            self._cluster.findings.require(
                request.producer_epoch in (-1, known.producer_epoch),
                HARMLESS,
                f"epoch {request.producer_epoch} aborted a transaction of a later epoch",
            )

    def _restore(self, restore: Any, snapshots: Any, states: Any, *args: Any, **named: Any) -> Any:
        offset = yield from restore(snapshots, states, *args, **named)
        if offset is not None:
            partition = PurePosixPath(snapshots.path(offset)).parent.name
            self.transactions.snapshot_loaded(partition, offset, states.transactions.open)
        return offset

    async def set_up(self) -> None:
        await self._cluster.until(RECOVERY_TIMEOUT_S, self._cluster.describe_down_nodes)
        await self._operator.create_topics(
            {INPUT: (INPUT_PARTITIONS, 1), OUTPUT: (OUTPUT_PARTITIONS, -1)}
        )

    def start(self) -> None:
        loop, service = self._cluster.loop, self._service
        loop.machine("checker").start(self._stable_offsets.run)
        service.tasks.append(loop.machine("reader").start(self._read_at_random))
        for slot, machine in enumerate(self.machines):
            service.tasks.append(loop.machine(machine).start(Processor(service, slot).run))

    def calm_down(self) -> None:
        self._service.faults_are_over = True

    async def finish(self) -> None:
        cluster, loop, service = self._cluster, self._cluster.loop, self._service
        await cluster.within(RECOVERY_TIMEOUT_S, service.tasks, "some clients have not finished")
        settling = loop.machine("members").start(self._settle_group)
        await cluster.within(RECOVERY_TIMEOUT_S, [settling], "the group has unassigned partitions")
        await cluster.until(RECOVERY_TIMEOUT_S, self._stable_offsets.describe_unstable)
        await cluster.recover()

    async def check(self) -> None:
        cluster = self._cluster
        if not cluster.findings.violations:
            self.transactions.check_final_state()
            last = cluster.loop.machine("last").start(self._read_everything)
            await cluster.within(RECOVERY_TIMEOUT_S, [last], "records or offsets cannot be read")

    def count_records(self) -> tuple[int, int]:
        transactions = self.transactions.transactions
        committed = [each for each in transactions if each.is_acknowledged and each.wants_commit]
        at_risk = sum(len(each.writes) for each in committed if each.ended_by_stray)
        return sum(len(each.writes) for each in committed), at_risk

    def _check_batch(self, partition: str, batch: Batch) -> None:
        if _belongs_to_other_part(partition, batch):
            return
        for line in describe(partition, batch):
            self._cluster.findings.log_event(line)
        for checker in (self.transactions, self._service.group, self._stable_offsets):
            checker.on_commit(partition, batch)

    async def _aim(self, random: Random) -> None:
        if random() < 0.5:
            self._prepared.clear()
            with suppress(TimeoutError):
                async with asyncio.timeout(_AIM_S):
                    await self._prepared.wait()
            if random() < 0.7:
                await asyncio.sleep(between(random, 1e-5, 2 * self._cluster.parameters.jitter_s))

    def _input_partitions(self) -> list[int]:
        return sorted(self._cluster.metadata.image.topics[INPUT].partitions)

    async def _settle_group(self) -> None:
        """Send heartbeats for the newest consumer group members until they own all input partitions
        and have the same member epoch.
        """
        instances = self._service.instances.values()
        while True:
            for instance in instances:
                await instance.heartbeat()
            owned = sorted(index for each in instances for index in each.member.owned)
            epochs = {each.member.epoch for each in instances}
            if owned == self._input_partitions() and len(epochs) == 1:
                return
            await asyncio.sleep(_POLL_S)

    async def _read_at_random(self) -> None:
        """While faults are being injected, keep fetching with read_committed from random offsets of
        the output topic, and check each response.

        The offsets may lie in the middle of transactions.
        """
        random = self._cluster.loop.stream("reader").random
        client = ProtocolClient(self._cluster, "reader")
        ends = [0] * OUTPUT_PARTITIONS
        while not self._service.faults_are_over:
            await asyncio.sleep(0.001 + 2 * _POLL_S * random())
            index = int(random() * OUTPUT_PARTITIONS)
            offset, max_bytes = int(random() * (ends[index] + 1)), int(between(random, 50, 5_000))
            fetched = await fetch(client, OUTPUT, index, offset, max_bytes=max_bytes)
            self.transactions.read(f"{OUTPUT}-{index}", offset, fetched)
            committed_end = self.transactions.committed_ends[f"{OUTPUT}-{index}"]
            ends[index] = min(fetched.response.high_watermark, committed_end)
            if random() < 0.3:
                await self._service.committed_offset(client, int(random() * INPUT_PARTITIONS))

    async def _read_everything(self) -> None:
        client = ProtocolClient(self._cluster, "last")
        for index in range(OUTPUT_PARTITIONS):
            offset, end = 0, 1
            while offset < end:
                fetched = await fetch(client, OUTPUT, index, offset)
                self.transactions.read(f"{OUTPUT}-{index}", offset, fetched)
                if fetched.next_offset == offset:
                    await asyncio.sleep(_POLL_S)
                offset, end = fetched.next_offset, fetched.response.high_watermark
        for index in self._input_partitions():
            await self._service.committed_offset(client, index)


def _belongs_to_other_part(partition: str, batch: Batch) -> bool:
    topic, header = partition.rpartition("-")[0], batch.header
    if topic == CONSUMER_OFFSETS_TOPIC and header.is_transactional and not header.is_control:
        return any(key.group != GROUP for key, _ in coordinator_records(GROUP_RECORDS, batch))
    return topic not in (OUTPUT, CONSUMER_OFFSETS_TOPIC, TRANSACTION_STATE_TOPIC)


def _plan(loop: SimLoop, options: Options) -> Plan:
    workload, faults = random_workload(loop.stream("workload").random), options.faults_or(FAULTS)
    parameters = random_cluster(loop.stream("cluster").random, options.topology, faults, workload)
    schedule = draw_schedule(loop.stream("schedule").random, parameters, options.keep)
    return Plan(parameters, schedule, lambda cluster: [Transactions(cluster, workload)], BRANCHES)


run_transactions: Final = partial(simulate, "transactions", _plan)
