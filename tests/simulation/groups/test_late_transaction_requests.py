"""Requests of transaction version 1 that arrive during their producer's next transaction."""

import asyncio
import gc
from collections import Counter

import pytest
from harness.promises import shows
from simulation.sdk_world import simulated
from simulation.security.rights.test_rights_of_every_api import young_garbage

from minikafka.channel.channel import Channel
from minikafka.protocol.apis import response_class
from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.protocol.messages.api_versions import ApiVersionsRequest
from minikafka.protocol.messages.find_coordinator import FindCoordinatorRequest
from minikafka.protocol.topic_names import TRANSACTION_STATE_TOPIC
from minikafka.server.network.mute_state import THROTTLED
from minikafka.sim.transactions.client import Call
from minikafka.sim.transactions.producer import TransactionalProducer
from minikafka_client import Admin, NewTopic, TopicPartition

pytestmark = pytest.mark.usefixtures("quiet")

WAIT_S = 0.25


class Client:
    """A producer whose connections the test chooses. `older` was opened before `newer`."""

    def __init__(self, world, version):
        self._world = world
        self.producer = TransactionalProducer(self, "x", version, 60_000)

    @classmethod
    async def start(cls, world, version=1):
        await world.create([1])
        client = cls(world, version)
        client.older, client.newer = await client.connect(), await client.connect()
        for key_type in (0, 1):  # This creates the topics of both coordinators.
            await client.call(Call(None, FindCoordinatorRequest(key="x", key_type=key_type), 3))
        await client.producer.initialize()
        return client

    async def connect(self):
        host, port = self._world.nodes[0].address.split(":")
        address, loop = (host, int(port)), asyncio.get_running_loop()
        _, channel = await loop.create_connection(lambda: Channel(address, "test"), *address)
        await ask(channel, Call(None, ApiVersionsRequest(), 0))
        return channel

    async def call(self, call):
        """Send a request on the newer connection, with retries."""
        while code := call.error_of(response := await ask(self.newer, call)):
            if not ErrorCode(code).retriable:
                raise KafkaError(ErrorCode(code))
            await asyncio.sleep(0.01)
        return response

    async def write(self, value):
        await self.call(await self.producer.prepare_produce("t", 0, value))

    async def end_first(self, *, commit):
        """Finish one transaction, and return a copy of its EndTxn request."""
        await self.write("first")
        request = self.producer.prepare_end(commit=commit)
        await self.producer.end(commit=commit)
        return request

    async def timed_end(self, channel):
        """Commit on `channel` without a retry, and return whether the request had to wait."""
        loop = asyncio.get_running_loop()
        began_s = loop.time()
        assert (await ask(channel, self.producer.prepare_end(commit=True))).error_code == 0
        self.producer._added.clear()
        assert loop.time() - began_s < WAIT_S + 0.05
        return loop.time() - began_s >= WAIT_S


def ask(channel, call):
    kind = response_class(call.request.api_key)
    return asyncio.ensure_future(channel.call_version(call.request, kind, call.version, 30))


async def deliver(channel, call, close_after_s=0.044):
    """Let a request arrive, followed by the end of its connection."""
    response = ask(channel, call)
    await asyncio.sleep(close_after_s)
    channel.close()
    await asyncio.gather(response, asyncio.sleep(1), return_exceptions=True)


async def reload_coordinator(world):
    """Move the transaction coordinator to the second node and back."""
    partition = TopicPartition(TRANSACTION_STATE_TOPIC, 0)
    async with Admin(world.bootstrap) as admin:
        for replicas in ([2], [1]):
            await admin.alter_partition_reassignments({partition: replicas})
            await asyncio.sleep(3)


async def coordinate_on_first_node(world):
    async with Admin(world.bootstrap) as admin:
        configs = {"cleanup.policy": "compact", "min.insync.replicas": 1}
        topic = NewTopic(TRANSACTION_STATE_TOPIC, assignments={0: [1]}, configs=configs)
        await admin.create_topic(topic)


@pytest.mark.parametrize("close_after_s", [0.001, 0.044, 0.24])
@pytest.mark.parametrize("commit", [False, True])
@simulated(1)
async def test_a_late_end_leaves_the_next_transaction_alone(world, commit, close_after_s):
    client = await Client.start(world)
    late = await client.end_first(commit=commit)
    await client.write("second")
    await deliver(client.older, late, close_after_s)
    await client.producer.end(commit=not commit)
    assert await world.stored() == [b"first" if commit else b"second"]


@simulated(1)
async def test_each_of_several_late_ends_is_refused_and_freed(world):
    client = await Client.start(world)
    oldest, client.older, client.newer = client.older, client.newer, await client.connect()
    late = await client.end_first(commit=False)
    await client.write("second")
    gc.collect(0)
    await deliver(client.older, late)
    await deliver(oldest, late)
    kinds = Counter(map(type, young_garbage()))
    assert not [kind for kind in kinds if kind.__module__.startswith("minikafka.server")]
    await client.producer.end(commit=True)
    assert await world.stored() == [b"second"]


@simulated(1)
async def test_a_repeated_end_counts_and_an_older_one_does_not_lower_the_mark(world):
    client = await Client.start(world)
    newest = await client.connect()
    late = await client.end_first(commit=False)
    await asyncio.sleep(1)
    for channel in (newest, client.older):
        assert (await ask(channel, late)).error_code == 0
    abandoned, client.newer = client.newer, newest
    await client.write("second")
    await deliver(abandoned, late)
    await client.producer.end(commit=True)
    assert await world.stored() == [b"second"]


@simulated(1)
async def test_a_pool_of_connections_waits_once_in_each_epoch(world):
    client = await Client.start(world)
    for _ in range(2):
        waits = []
        for channel in [client.older, client.newer] * 3:
            await client.write("pooled")
            waits.append(await client.timed_end(channel))
        assert waits == [False, False, True, False, False, False]
        await client.producer.initialize()
    assert await world.stored() == [b"pooled"] * 12


@pytest.mark.parametrize("change", ["epoch", "version"])
@simulated(1)
async def test_a_new_epoch_or_version_2_does_not_wait(world, change):
    client = await Client.start(world)
    await client.end_first(commit=True)
    if change == "epoch":
        await client.producer.initialize()
    else:
        client.producer.version = 2
    await client.write("second")
    assert not await client.timed_end(client.older)


@pytest.mark.parametrize("pause", ["a request behind", "a quota"])
@simulated(1)
async def test_a_paused_connection_is_open(world, pause):
    client = await Client.start(world)
    await client.end_first(commit=True)
    await client.write("second")
    (connection,) = (
        each
        for each in world.nodes[0].broker._server.listeners.connections
        if each.peer[1] == client.older._transport.get_extra_info("sockname")[1]
    )
    ending = ask(client.older, client.producer.prepare_end(commit=True))
    await asyncio.sleep(0.01)
    if pause == "a quota":
        connection.mute(THROTTLED)
    else:
        ask(client.older, Call(None, ApiVersionsRequest(), 0))
    assert (await ending).error_code == 0
    assert await world.stored() == [b"first", b"second"]


@simulated(1)
async def test_the_wait_does_not_carry_a_request_into_the_next_transaction(world):
    client = await Client.start(world)
    abort = await client.end_first(commit=False)
    await client.write("second")
    waiting = ask(client.older, abort)
    await asyncio.sleep(0.1)
    await client.producer.end(commit=False)
    await client.write("third")
    assert (await waiting).error_code == ErrorCode.CONCURRENT_TRANSACTIONS
    await client.producer.end(commit=True)
    assert await world.stored() == [b"third"]


@simulated(1)
async def test_a_new_epoch_fences_a_waiting_request(world):
    client = await Client.start(world)
    commit = await client.end_first(commit=True)
    await client.write("second")
    waiting = ask(client.older, commit)
    await asyncio.sleep(0.01)
    await client.producer.initialize()
    await client.write("third")
    assert (await waiting).error_code == ErrorCode.PRODUCER_FENCED
    await client.producer.end(commit=False)
    assert await world.stored() == [b"first"]


@simulated(1)
async def test_a_reload_during_the_wait_asks_for_a_retry(world):
    client = await Client.start(world)
    commit = await client.end_first(commit=True)
    await client.write("second")
    waiting = ask(client.older, commit)
    await asyncio.sleep(0.01)
    runtime = world.nodes[0].broker._server._services.transactions
    runtime._unload(0)
    runtime._follow_leadership(0)
    assert (await waiting).error_code == ErrorCode.CONCURRENT_TRANSACTIONS
    assert not await client.timed_end(client.older)
    assert await world.stored() == [b"first", b"second"]


@simulated(
    1,
    {
        "transactional.id.expiration.ms": "5000",
        "transaction.remove.expired.transaction.cleanup.interval.ms": "1000",
    },
)
async def test_an_expired_transactional_id_is_forgotten(world):
    client = await Client.start(world)
    late = await client.end_first(commit=True)
    (context,) = world.nodes[0].broker._server._services.transactions.contexts()
    assert context.shard.state.latest_ends
    await asyncio.sleep(10)
    assert not context.shard.state.latest_ends
    assert (await ask(client.older, late)).error_code == ErrorCode.INVALID_PRODUCER_ID_MAPPING


@shows(
    "In version 1 of the transaction",
    "Use `transaction.version=2` and a client that supports it, such as the SDK.",
)
@pytest.mark.parametrize("version", [1, 2])
@pytest.mark.parametrize("limit", ["slow close", "newer connection", "pool", "reload"])
@simulated(3)
async def test_only_version_2_stops_every_late_end(world, limit, version):
    """These are the limits in docs/reference/guarantees.md, and their remedy."""
    await coordinate_on_first_node(world)
    client = await Client.start(world, version)
    channel = await client.connect() if limit == "newer connection" else client.older
    late = await client.end_first(commit=False)
    if limit == "pool" and version == 1:
        await client.write("pooled")
        await client.timed_end(client.older)
    elif limit == "reload":
        await reload_coordinator(world)
    await client.write("debit")
    await deliver(channel, late, 0.3 if limit == "slow close" else 0.044)
    client.producer._added.clear()  # Otherwise the leader would reject the next record.
    await client.write("credit")
    await client.producer.end(commit=True)
    stored = [each for each in await world.stored() if each != b"pooled"]
    assert stored == ([b"credit"] if version == 1 else [b"debit", b"credit"])


class _NoMember:
    group_id, member_id, instance_id, epoch, topic = "g", "", None, -1, "t"


@shows("A late OffsetCommit", "Commit offsets in transactions of version 2.")
@shows("In version 1, a late TxnOffsetCommit", "Use version 2.")
@pytest.mark.parametrize(("version", "committed"), [(1, 100), (2, 10)])
@simulated(1)
async def test_only_version_2_stops_a_late_offset_commit(world, version, committed):
    """This is a limit in docs/reference/guarantees.md, and its remedy."""
    client = await Client.start(world, version)
    producer = client.producer
    late = await producer.prepare_offset_commit(_NoMember, 0, 100, "")
    await client.call(late)
    await producer.end(commit=False)
    await client.call(await producer.prepare_offset_commit(_NoMember, 0, 10, ""))
    await deliver(client.older, late)
    await producer.end(commit=True)
    await asyncio.sleep(1)
    async with Admin(world.bootstrap) as admin:
        assert await admin.list_group_offsets("g") == {TopicPartition("t", 0): committed}
