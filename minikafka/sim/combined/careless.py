"""Clients with the habits of other libraries, whose records only the brokers can protect.

The SDK sends leader epochs and never reuses a sequence number, so it would hide a wrong answer.
These clients are spared only the losses that docs/reference/guarantees.md lists.
"""

import asyncio
from collections import Counter
from contextlib import closing, suppress
from typing import Final

from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.protocol.ids import NO_EPOCH
from minikafka.protocol.messages.find_coordinator import FindCoordinatorRequest
from minikafka.sim.cluster.parameters import Random
from minikafka.sim.cluster.topologies import rack_of
from minikafka.sim.combined.audit import Replica, serving_replicas
from minikafka.sim.combined.ledger import ID_HEADER, MAIN, Log, Transaction
from minikafka.sim.combined.world import World
from minikafka.sim.transactions.client import Call, ProtocolClient, Route
from minikafka.sim.transactions.producer import TransactionalProducer
from minikafka_client.fetched import TopicPartition

IN_RANGE: Final = "only an offset outside the log is out of range"
WHOLE_LOG: Final = "a leader reports no end below an earlier high watermark"
IN_SEQUENCE: Final = "a batch with the next sequence number is not out of order"
BRANCHES: Final = ("careless reader sent away by a follower", "reused sequence number refused")
_TRANSACTION_TIMEOUT_MS: Final = 2_500
_TRANSACTION_KEY_TYPE: Final = 1
_RETRY_DELAY_S: Final = 0.2
_LOST_RESPONSE_SHARE: Final = 0.15


async def careless_reader(world: World, name: str, random: Random) -> None:
    """Read without leader epochs and reset after any `OFFSET_OUT_OF_RANGE`, as aiokafka does.

    Such a client's metadata can be older than a whole run, so any replica may be its leader.
    At odd offsets, it names the current epoch as that of its last record, as @platformatic/kafka
    does.
    """
    client = ProtocolClient(world.cluster, name)
    positions: Counter[Log] = Counter()
    while not world.is_calm:
        await world.pause(random)
        log = world.log_of(world.any_partition(random, [MAIN])[0])
        rack = rack_of(int(random() * 3)) if "racks" in world.parts and random() < 0.5 else ""
        replicas = [each for each in serving_replicas(world) if each.log is log]
        for replica in sorted(replicas, key=lambda _: random()):
            positions[log] = await _read(world, client, replica, positions[log], rack)


async def _read(
    world: World, client: ProtocolClient, replica: Replica, position: int, rack: str
) -> int:
    """Fetch once, and return the new position. A reset leads to the earliest offset."""
    partition = replica.partition
    was_leader, epoch = partition.is_leader, partition.leader_epoch
    committed = world.cluster.partitions.log(replica.log.key)
    earlier = max((end for of, end in committed.high_watermarks.items() if of <= epoch), default=0)
    last_epoch = epoch if position % 2 and position <= committed.end_offset else NO_EPOCH
    try:
        position, _ = await replica.fetch(
            client, position, 1 << 20, max_wait_ms=10, rack=rack, last_epoch=last_epoch
        )
    except KafkaError as error:
        if error.code is ErrorCode.NOT_LEADER_OR_FOLLOWER and not partition.retired:
            world.findings.reach("careless reader sent away by a follower")
        if error.code is not ErrorCode.OFFSET_OUT_OF_RANGE:
            return position
    else:
        still_leads = was_leader and partition.is_leader and partition.leader_epoch == epoch
        if still_leads and replica.reported_end < earlier and not committed.was_at_risk:
            world.findings.violate(WHOLE_LOG, f"{replica.name} ends at {replica.reported_end}")
        return position
    # A leader that does not know that it was replaced reports newer offsets as out of range.
    current = world.image.topics[MAIN].partitions[partition.index]
    is_deposed = was_leader and epoch < current.leader_epoch
    if committed.deleted_end <= position <= committed.end_offset and not is_deposed:
        world.findings.violate(IN_RANGE, f"{replica.name} refuses offset {position}")
    return committed.deleted_end


async def careless_transactor(world: World, name: str, random: Random) -> None:
    """Run transactions of version 1, until one has been committed after the faults.

    Like librdkafka and kafkajs, the producer keeps its epoch after an abort, and reuses the
    sequence number of a batch that it has given up. It takes a new epoch after an error.
    """
    lookup = FindCoordinatorRequest(key=name, key_type=_TRANSACTION_KEY_TYPE)
    while True:
        with closing(ProtocolClient(world.cluster, name)) as client:
            producer = _CarelessProducer(world, client, name, random)
            try:
                await client.call_once(Call(None, lookup, 3))  # This creates the internal topic.
                await producer.initialize()
                while not producer.has_stray_request:
                    await world.wait_while_idle()
                    if await producer.transact() and world.is_calm:
                        return
            except KafkaError as error:
                world.log_event(f"{name} failed: {error!r}")
                await asyncio.sleep(_RETRY_DELAY_S)


class _CarelessProducer(TransactionalProducer):
    """Writes batches of one record, so that a reused sequence number looks like a retry.

    In version 1, a late EndTxn or a batch that was given up can still affect the next transaction.
    `has_stray_request` says that one may be under way, so that only a new epoch is safe.
    """

    def __init__(self, world: World, client: ProtocolClient, name: str, random: Random) -> None:
        super().__init__(client, name, 1, _TRANSACTION_TIMEOUT_MS)
        self.has_stray_request = False
        self._world = world
        self._random = random

    async def transact(self) -> bool:
        """Run one transaction, and return whether it was committed."""
        world, client = self._world, self._client
        world.ledger.transactions.append(transaction := Transaction(reported="aborted"))
        for _ in range(1 + int(self._random() * 3)):
            where, _ = world.any_partition(self._random, [MAIN])
            record_id = world.unique(self.transactional_id).encode()
            key = record_id if self._random() < 0.3 else b"k0"
            call = await self.prepare_batch(*where, [(key, b".", [(ID_HEADER, record_id)])])
            transaction.sent[record_id] = MAIN
            unanswered = client.unanswered
            if not (commit := await self._send(where, record_id, call)):
                break
            unanswered = client.unanswered
            await world.pause(self._random)
        if commit:
            transaction.reported = "open"
        await self.end(commit=commit)
        transaction.reported = "committed" if commit else "aborted"
        if commit and self._chance(0.3):
            await world.pause(self._random)
            with suppress(KafkaError):
                await client.call_once(call)  # An earlier attempt of the last batch arrives late.
        self.has_stray_request = client.unanswered > unanswered
        return commit

    async def _send(self, where: TopicPartition, record_id: bytes, call: Call) -> bool:
        """Send a batch until it is acknowledged, or give it up and return False."""
        world, client = self._world, self._client
        while True:
            try:
                response = await client.call_once(call)
            except KafkaError as error:
                self._check_error(where, error)
                if not error.code.retriable:
                    raise
            else:
                # A deposed leader that has missed an abort takes a reused number for a retry.
                is_current = client.responder == client.leader_of(call.route)
                if is_current and not self._chance(_LOST_RESPONSE_SHARE):
                    offset = response.responses[0].partition_responses[0].base_offset
                    world.ledger.acknowledge(record_id, where.topic, where.partition, offset)
                    return True
            if self._chance(0.5):
                world.log_event(f"{record_id.decode()} is given up")
                self._sequences[Route(*where)] -= 1
                return False
            await asyncio.sleep(_RETRY_DELAY_S)

    def _check_error(self, where: TopicPartition, error: KafkaError) -> None:
        world = self._world
        # As in Kafka, a log that has forgotten a producer's batches cannot know its next number.
        # That is no loss, because the transaction fails. The ledger still checks every commit.
        has_deleted = world.cluster.partitions.log(world.log_of(where).key).deleted_end > 0
        may_forget = has_deleted or "producers expire" in world.parts
        if error.code is ErrorCode.UNKNOWN_PRODUCER_ID:
            world.findings.reach("reused sequence number refused")
        elif error.code is ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER and not may_forget:
            world.findings.violate(IN_SEQUENCE, f"{self.transactional_id} got {error!r} in {where}")

    def _chance(self, share: float) -> bool:
        return not self._world.is_calm and self._random() < share
