"""A consume-transform-produce service whose instances hang, crash and send requests out of order.

Each transaction takes the next offset of an input partition that the instance owns, writes one or
two output records, and commits the offset. The input records themselves are never read.
"""

import asyncio
from collections.abc import Callable, Coroutine
from contextlib import closing, suppress
from dataclasses import dataclass, field
from typing import Any, Final

from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.protocol.topic_names import CONSUMER_OFFSETS_TOPIC
from minikafka.server.metadata.features import TRANSACTION_VERSION
from minikafka.sim.cluster.cluster import SimCluster
from minikafka.sim.cluster.parameters import between
from minikafka.sim.transactions.client import Call, ProtocolClient, Route
from minikafka.sim.transactions.consumer import GroupMember, fetch_offset
from minikafka.sim.transactions.group_checker import GroupChecker
from minikafka.sim.transactions.parameters import (
    GROUP,
    INPUT,
    OUTPUT,
    OUTPUT_PARTITIONS,
    WorkloadParameters,
)
from minikafka.sim.transactions.producer import TransactionalProducer
from minikafka.sim.transactions.transaction_checker import Transaction, TransactionChecker

_COMMIT_SHARE: Final = 0.8
_RETRY_DELAY_S: Final = 0.1
_PRODUCER_FENCED: Final = (
    ErrorCode.PRODUCER_FENCED,
    ErrorCode.INVALID_PRODUCER_EPOCH,
    ErrorCode.INVALID_PRODUCER_ID_MAPPING,
)
_MEMBER_FENCED: Final = (
    ErrorCode.UNKNOWN_MEMBER_ID,
    ErrorCode.ILLEGAL_GENERATION,
    ErrorCode.FENCED_MEMBER_EPOCH,
    ErrorCode.FENCED_INSTANCE_ID,
    ErrorCode.UNRELEASED_INSTANCE_ID,
)
_ABORTED: Final = (ErrorCode.INVALID_TXN_STATE, ErrorCode.TRANSACTION_ABORTABLE)


@dataclass
class Service:
    """The state that all instances of the simulated consume-transform-produce application share.

    Each instance has a number, called its slot, which passes to the instance that replaces it.
    `instances` holds the newest instance in each slot, and `tasks` holds the asyncio tasks that the
    instances have started. Once `faults_are_over` is set, the instances stop misbehaving, and each
    exits after one more commit.
    """

    cluster: SimCluster
    workload: WorkloadParameters
    transactions: TransactionChecker
    group: GroupChecker
    faults_are_over: bool = False
    instances: dict[int, Processor] = field(default_factory=dict)
    tasks: list[asyncio.Task[None]] = field(default_factory=list)

    def spawn(self, work: Coroutine[Any, Any, None]) -> None:
        """Run `work` as a new task on the caller's machine."""
        self.tasks.append(self.cluster.loop.create_task(work))

    async def committed_offset(self, client: ProtocolClient, index: int) -> int:
        """Fetch and return the consumer group's committed offset for an input partition.

        If the response came from the current group coordinator, also check that the offset is
        neither stale nor uncommitted.
        """
        lowest, pending = self.group.lowest_offset(index), self.group.pending(index)
        offset = await fetch_offset(client, GROUP, INPUT, index)
        # As in Kafka, a deposed coordinator that has not noticed yet returns stale offsets, so its
        # responses are not checked.
        if client.responder == client.leader_of(Route(CONSUMER_OFFSETS_TOPIC, GROUP)):
            self.group.fetched(index, offset, lowest, pending)
        return offset


class _Crashed(Exception):
    """Raised to simulate the crash of a transactional application, which exits without sending
    another request.
    """


class Processor:
    """One instance of the simulated application that consumes, transforms and produces records in
    transactions.

    `slot` is the instance's number, which passes to the instance that replaces it. `generation` is
    the number of earlier instances with that number.
    """

    def __init__(
        self, service: Service, slot: int, generation: int = 0, transactional_id: str = ""
    ) -> None:
        workload = service.workload
        self._service = service
        self._findings = service.cluster.findings
        self._slot = slot
        self._generation = generation
        self._name = name = f"p{slot}.{generation}"
        self._random: Callable[[], float] = service.cluster.loop.stream(name).random
        self._client = ProtocolClient(service.cluster, name)
        self._producer = TransactionalProducer(
            self._client,
            transactional_id or f"id-{name}",
            self._version(),
            int(1000 * workload.timeout_s),
        )
        self._needs_epoch = True
        self.member = GroupMember(
            self._client,
            GROUP,
            INPUT,
            name,
            instance_id=f"p{slot}" if workload.static_members else None,
            assignor=workload.assignor,
            rebalance_timeout_ms=int(700 * workload.session_s),
        )
        service.instances[slot] = self

    async def run(self) -> None:
        """Run transactions until this instance of the application is replaced by a new one, or
        until it has committed a transaction after the last injected fault.
        """
        while not self._is_zombie:
            try:
                if await self._step() and self._service.faults_are_over:
                    return
            except _Crashed:
                break
            except KafkaError as error:
                self._check_error(error)
                self._needs_epoch = True
                await asyncio.sleep(_RETRY_DELAY_S)
                if self._is_zombie and error.code in _PRODUCER_FENCED:
                    await self._try_to_return()
        self._client.close()

    async def heartbeat(self) -> None:
        """Send a heartbeat. A fenced member rejoins the group with its next heartbeat."""
        try:
            await self.member.heartbeat()
        except KafkaError as error:
            self._check_error(error)
            if error.code in _MEMBER_FENCED:
                self._findings.reach("member fenced")
        else:
            self._service.group.assigned(self.member)

    async def _step(self) -> bool:
        """Run one iteration of the poll loop, and return whether it committed a transaction."""
        if self._producer.version != self._version():
            self._producer.version, self._needs_epoch = self._version(), True
            self._findings.reach("producer changed its protocol")
        if self._needs_epoch:
            await self._initialize()
        await self.heartbeat()
        if self._chance(self._service.workload.hang_share):
            await self.member.leave()
            self._start_successor("restarts")
            return False
        return await self._transact()

    def _version(self) -> int:
        level = self._service.cluster.metadata.image.features.get(TRANSACTION_VERSION, 0)
        versions = self._service.workload.versions
        return min(versions[(self._slot + self._generation) % len(versions)], max(1, level))

    async def _initialize(self) -> None:
        resume = self._producer.epoch >= 0
        try:
            await self._producer.initialize(resume=resume)
        except KafkaError as error:
            if error.code not in _PRODUCER_FENCED:
                raise
            await self._producer.initialize()
        else:
            if resume:
                self._findings.reach("producer resumed after an error")
        self._needs_epoch = False
        self._service.transactions.initialized(self._producer)

    # -- one transaction --------------------------------------------------------------------------

    async def _transact(self) -> bool:
        service, producer, owned = self._service, self._producer, self.member.owned
        position = None
        if owned:
            index = owned[int(self._random() * len(owned))]
            position = index, await service.committed_offset(self._client, index) + 1
        transaction = service.transactions.begin(producer)
        self._log_event(f"begins {transaction.name} (v{producer.version})")
        await self._maybe_fail()
        is_whole = await self._write_all(transaction, position)
        commit = is_whole and not self._chance(1 - _COMMIT_SHARE)
        await self._end(transaction, commit=commit)
        if commit and position is not None and not transaction.ended_by_stray:
            service.group.acknowledged(*position)
        return commit

    async def _write_all(self, transaction: Transaction, position: tuple[int, int] | None) -> bool:
        """Write one or two output records in a transaction, and add the consumer's new offset to
        the transaction.

        `position` is the (input partition, offset) to commit, or None if there is none. Return
        False if a write was deliberately abandoned while in flight, and True otherwise.
        """
        producer, new_write = self._producer, self._service.transactions.new_write
        for _ in range(1 + int(self._random() * 2)):
            index = int(self._random() * OUTPUT_PARTITIONS)
            call = await producer.prepare_produce(OUTPUT, index, new_write(transaction))
            if not await self._write(call):
                return False
        if position is None:
            return True
        metadata = new_write(transaction)
        self._service.group.commits(self.member, metadata)
        call = await producer.prepare_offset_commit(self.member, *position, metadata)
        unanswered = self._client.unanswered
        is_written = await self._write(call)
        if self._client.unanswered > unanswered:
            self._fence_stray_write()
        return is_written

    async def _write(self, call: Call) -> bool:
        """Send one write of the current transaction, and return True once it has succeeded.

        Sometimes the instance instead abandons the write while it is in flight, so that the write
        races with the transaction's abort. In that case, return False.
        """
        if self._chance(self._service.workload.stray_share / 4):
            self._service.spawn(self._stray("write", call, between(self._random, 1e-5, 0.1)))
            self._fence_stray_write()
            await asyncio.sleep(between(self._random, 1e-4, 0.02))
            return False
        await self._client.call(call)
        await asyncio.sleep(0.001 + self._service.workload.pause_s * self._random() ** 2)
        await self._maybe_fail()
        return True

    def _fence_stray_write(self) -> None:
        """If the producer uses transaction protocol version 1, make it request a new epoch before
        its next transaction, so that a delayed write cannot become part of that transaction.
        """
        self._needs_epoch |= self._producer.version == 1

    async def _end(self, transaction: Transaction, *, commit: bool) -> None:
        self._log_event(f"{'commits' if commit else 'aborts'} {transaction.name}")
        transaction.wants_commit = commit
        while self._chance(self._service.workload.stray_share):
            transaction.has_stray_end = True
            copy = self._producer.prepare_end(commit=commit)
            self._service.spawn(self._stray("EndTxn", copy, between(self._random, 0.001, 0.5)))
        if transaction.has_stray_end:
            # This lets a copy overtake the original request.
            await asyncio.sleep(between(self._random, 1e-4, 0.02))
        unanswered = self._client.unanswered
        await self._producer.end(commit=commit)
        transaction.has_stray_end |= self._client.unanswered > unanswered
        transaction.is_acknowledged = True

    # -- misbehaviour -----------------------------------------------------------------------------

    def _chance(self, probability: float) -> bool:
        return not self._service.faults_are_over and self._random() < probability

    async def _stray(self, kind: str, call: Call, delay_s: float) -> None:
        """Deliver a request late, as if it came from a connection that the producer has
        abandoned.
        """
        await asyncio.sleep(delay_s)
        with closing(ProtocolClient(self._service.cluster, f"{self._name} stray")) as client:
            try:
                await client.call_once(call)
            except KafkaError as error:
                self._log_event(f"stray {kind}: {error.code.name}")
                if not error.code.retriable:
                    self._findings.reach(f"stray {kind} refused")
            else:
                self._log_event(f"stray {kind}: accepted")
                self._findings.reach(f"stray {kind} accepted")

    async def _try_to_return(self) -> None:
        """Send each request that could give a fenced producer a new epoch, as a zombie does that
        hopes it has only timed out.
        """
        producer, before = self._producer, self._producer.epoch
        for commit in (True, False):
            with suppress(KafkaError):
                if producer.version == 2 and producer.epoch == before:
                    await producer.end(commit=commit)
        with suppress(KafkaError):
            if producer.epoch == before:
                await producer.initialize(resume=True)
        # Below level 2, the coordinator cannot tell whose end has raised the epoch.
        if "change transaction version" not in self._service.cluster.fault_injector.injected:
            self._service.transactions.returned(producer)

    async def _maybe_fail(self) -> None:
        """At random, make this instance of the simulated application crash or hang.

        A new instance may be started while this one hangs, which makes this one a zombie that Kafka
        must fence. Nothing happens to a zombie, or after the last injected fault.
        """
        workload = self._service.workload
        if self._is_zombie or not self._chance(workload.hang_share):
            return
        draw = self._random()
        if draw < 0.25:
            self._start_successor("crashes")
            raise _Crashed
        if draw < 0.8:
            self._start_successor("hangs")
        await asyncio.sleep(0.001 + 1.5 * workload.timeout_s * self._random())

    @property
    def _is_zombie(self) -> bool:
        return self._service.instances[self._slot] is not self

    def _start_successor(self, reason: str) -> None:
        """Start a new instance of the simulated application to replace this one, with either the
        same transactional id or a new one.

        With a new id, only the consumer group can fence the old instance (KIP-447).
        """
        self._log_event(f"{reason} and is replaced")
        transactional_id = self._producer.transactional_id if self._random() < 0.5 else ""
        successor = Processor(self._service, self._slot, self._generation + 1, transactional_id)
        self._service.spawn(successor.run())

    def _check_error(self, error: KafkaError) -> None:
        code = error.code
        self._log_event(f"gets {code.name}")
        if self._is_zombie and code in _PRODUCER_FENCED:
            self._findings.reach("zombie fenced by its producer epoch")
        elif self._is_zombie and code in _MEMBER_FENCED:
            self._findings.reach("zombie fenced by its group")
        if code in _ABORTED:
            self._service.transactions.refused(self._producer, code)
        expected = [*_PRODUCER_FENCED, *_MEMBER_FENCED, *_ABORTED]
        if "refused writes" in self._service.cluster.fault_injector.injected:
            expected += [ErrorCode.UNKNOWN_SERVER_ERROR, ErrorCode.GROUP_ID_NOT_FOUND]
        self._findings.require(
            code in expected,
            "clients get only errors they can handle",
            f"{self._name} received the unexpected error {code.name}",
        )

    def _log_event(self, message: str) -> None:
        self._findings.log_event(f"{self._name} {message}")
