"""Runs several instances of the schema registry's store on a simulated cluster, with faults."""

import asyncio
import json
import re
from collections.abc import Awaitable, Callable, Coroutine
from functools import partial
from itertools import count
from typing import Any

import pytest
from harness.schemas.registry_requests import handler_for, record
from harness.waiting import eventually

from minikafka.protocol.errors import ErrorCode
from minikafka.registry.core.errors import Code, RegistryError
from minikafka.registry.store.encoding import RESUME_KEY
from minikafka.registry.store.log import SchemaLog
from minikafka.registry.store.store import Store
from minikafka.registry.store.topic import StoreOptions, UnsuitableTopicError
from minikafka.runtime.tasks import Scope
from minikafka.sim.cluster.topologies import TOPOLOGIES, make_nodes
from minikafka.sim.loop import SimLoop, simulation
from minikafka_client import Admin, BrokerError, Consumer, NewTopic, Producer, ResourceType

pytestmark = pytest.mark.usefixtures("quiet")

SETTINGS = {"log.cleaner.backoff.ms": "500", "producer.id.expiration.check.interval.ms": "500"}
COMPACT_SOON = {"segment.ms": 100, "min.cleanable.dirty.ratio": 0, "delete.retention.ms": 100}


class Instance:
    """A store on a machine of its own. `ask` works as for the other registries of the tests."""

    def __init__(self, world: World, name: str) -> None:
        self.machine = world.loop.machine(name)
        self._world = world
        self._requests: asyncio.Queue = asyncio.Queue()
        self.machine.start(self._run)

    async def _run(self) -> None:
        self.store = Store(self._world.options)
        scope = Scope("store", lambda _, error: self._world.failures.append(error))
        scope.spawn(self.store.follow(), "follow")
        while True:
            scope.spawn(self._answer(*await self._requests.get()), "request")

    async def _answer(self, answer: asyncio.Future, method: str, path: str, body: object) -> None:
        is_command, handle = handler_for(method, path, body)
        try:
            if is_command:
                answer.set_result(await self.store.write(handle))
            else:
                answer.set_result(await self.store.read(handle, is_immutable="/ids/" in path))
        except RegistryError as error:
            answer.set_result(error.code)

    def ask(self, method: str, path: str, body: object = None) -> asyncio.Future:
        answer = self._world.loop.create_future()
        self._requests.put_nowait((answer, method, path, body))
        return asyncio.shield(answer)  # The instance still answers a caller that was cancelled.

    async def register(self, subject: str, body: object) -> int:
        answer = await self.ask("POST", f"/subjects/{subject}/versions", body)
        return answer if isinstance(answer, Code) else answer["id"]


class World:
    def __init__(self, loop: SimLoop, brokers: int, settings: dict[str, str]) -> None:
        self.loop = loop
        self.nodes = make_nodes(
            loop, TOPOLOGIES[str(brokers)], SETTINGS | settings, dynamic_voters=False
        )
        self.bootstrap = ",".join(node.address for node in self.nodes)
        self.options = StoreOptions(self.bootstrap, {}, replication_factor=brokers)
        self.failures: list[BaseException] = []
        self._numbers = count()
        for node in self.nodes:
            node.start()

    def instance(self) -> Instance:
        return Instance(self, f"registry{next(self._numbers)}")

    async def create_topic(self, partitions: int = 1, **configs: object) -> None:
        async with Admin(self.bootstrap) as admin:
            configs = {"cleanup.policy": "compact", **configs}
            await admin.create_topic(NewTopic("_schemas", partitions, len(self.nodes), configs))

    async def records(self) -> list[tuple[bytes, bytes | None]]:
        async with Consumer(self.bootstrap, "_schemas", start="earliest") as consumer:
            return [(each.key, each.value) async for each in consumer.records(timeout_ms=500)]

    async def compact(self, instance: Instance, is_done: Callable[[list], bool]) -> None:
        """Write until the records of the topic satisfy `is_done`."""

        async def records() -> list:
            for level in ("NONE", "FULL"):
                await instance.ask("PUT", "/config/padding", {"compatibility": level})
            return await self.records()

        await eventually(records, is_done, interval_s=0.5)


def play(
    scenario: Callable[[World], Coroutine[Any, Any, None]],
    seed: int = 1,
    brokers: int = 1,
    **settings: str,
) -> None:
    with simulation(seed, limit_s=900) as loop:
        world = World(loop, brokers, settings)
        loop.run_until_complete(loop.machine("test").start(partial(scenario, world)))
        assert (world.failures, loop.errors) == ([], [])


def before_next_append(monkeypatch, action: Callable[[], Awaitable[object]]) -> None:
    """Run `action` once, after an instance has decided on a write and before it sends the batch."""
    append = SchemaLog.append

    async def delayed(*arguments: Any) -> None:
        monkeypatch.setattr(SchemaLog, "append", append)
        await action()
        await append(*arguments)

    monkeypatch.setattr(SchemaLog, "append", delayed)


async def register_many(instance: Instance, name: str, acknowledged: dict, total: int) -> None:
    """Register new schemas, and note each id. Other instances use the same subjects."""
    for number in range(total):
        subject, schema = f"s{number % 3}", record("R", f"{name}_{number}")
        schema_id = await instance.register(subject, schema)
        if schema_id is not Code.STORE_TIMEOUT:
            assert not isinstance(schema_id, Code)
            assert acknowledged.setdefault(schema_id, (subject, schema)) == (subject, schema)
        await asyncio.sleep(0.2 * (number % 2))


async def assert_kept(world: World, acknowledged: dict) -> None:
    """Check that a new instance knows every schema, and that no record contradicts another."""
    fresh = world.instance()
    for schema_id, (subject, schema) in acknowledged.items():
        assert await fresh.ask("GET", f"/schemas/ids/{schema_id}") == schema
        assert (await fresh.ask("POST", f"/subjects/{subject}", schema))["id"] == schema_id
    values = [json.loads(value) for key, value in await world.records() if b"SCHEMA" in key]
    for identity in (["id"], ["schema"], ["subject", "version"]):
        assert len({tuple(map(each.get, identity)) for each in values}) == len(values)


def test_instances_that_write_at_once_give_no_id_twice():
    async def scenario(world: World) -> None:
        acknowledged, instances = {}, [world.instance() for _ in range(3)]
        names = (f"i{number}" for number in count())
        for _ in range(4):  # Without a common start, the writers would drift apart and never race.
            await asyncio.gather(
                *(register_many(each, next(names), acknowledged, 3) for each in instances)
            )
        assert sorted(acknowledged) == list(range(1, 37))
        await assert_kept(world, acknowledged)
        same = await asyncio.gather(*(each.register("new", record("N")) for each in instances))
        assert same == [37] * 3
        deletions = await asyncio.gather(
            *(each.ask("DELETE", "/subjects/s0") for each in instances)
        )
        assert list(range(1, 13)) in deletions

    play(scenario)


@pytest.mark.parametrize(
    "seed", [1, 2, *(pytest.param(seed, marks=pytest.mark.slow) for seed in range(3, 9))]
)
def test_faults_lose_no_acknowledged_schema(seed):
    async def scenario(world: World) -> None:
        random, network, acknowledged = world.loop.stream("faults"), world.loop.network, {}
        scope = Scope("writers", lambda _, error: world.failures.append(error))
        names = count()

        def writer() -> tuple[Instance, asyncio.Task]:
            instance = world.instance()
            work = register_many(instance, f"i{next(names)}", acknowledged, 10_000)
            return instance, scope.spawn(work, "writer")

        writers = [writer(), writer()]
        await eventually(lambda: acknowledged)
        for _ in range(6):
            await asyncio.sleep(random.random())
            node, at, seconds = random.choice(world.nodes), random.randrange(2), 3 * random.random()
            instance, task = writers[at]
            match random.randrange(4):
                case 0:
                    instance.machine.crash(power=False)
                    task.cancel()
                    writers[at] = writer()
                case 1:
                    node.crash(power=random.random() < 0.5)
                    await asyncio.sleep(seconds)
                    node.start()
                case 2:
                    instance.machine.pause()
                    await asyncio.sleep(seconds)
                    instance.machine.resume()
                case 3:
                    link = random.sample([instance.machine.name, node.machine.name], 2)
                    network.cut(*link, both=False)
                    await asyncio.sleep(seconds)
                    network.heal(*link, both=False)
                    network.reset(*link)
        before = len(acknowledged)
        await eventually(lambda: len(acknowledged) > before + 3)
        await scope.close()
        await assert_kept(world, acknowledged)

    play(scenario, seed, brokers=3)


def test_write_that_arrives_after_another_instances_write_is_not_appended(monkeypatch):
    async def scenario(world: World) -> None:
        slow, other = world.instance(), world.instance()
        await slow.register("s", record("R"))
        before_next_append(monkeypatch, partial(other.register, "s", record("R", "first")))
        assert await slow.register("s", record("R", "late")) == 3
        await assert_kept(world, {2: ("s", record("R", "first")), 3: ("s", record("R", "late"))})

    play(scenario)


def test_instance_that_was_cut_off_until_the_producer_id_expired_gives_no_id_twice():
    """The broker then accepts any sequence number, so it cannot refuse an outdated decision."""

    async def scenario(world: World) -> None:
        stale, other = world.instance(), world.instance()
        await stale.register("s", record("R"))
        link = (stale.machine.name, world.nodes[0].machine.name)
        world.loop.network.cut(*link, both=False)
        assert await other.register("s", record("R", "first")) == 2
        await asyncio.sleep(3)
        late = stale.ask("POST", "/subjects/s/versions", record("R", "late"))
        await asyncio.sleep(3)  # It has given up catching up briefly.
        world.loop.network.heal(*link, both=False)
        assert await late == {"id": 3}
        await assert_kept(world, {2: ("s", record("R", "first")), 3: ("s", record("R", "late"))})

    play(scenario, **{"producer.id.expiration.ms": "1000"})


def test_write_whose_response_is_lost_takes_effect_once(monkeypatch):
    async def scenario(world: World) -> None:
        instance = world.instance()
        await instance.register("s", record("R"))
        link = (world.nodes[0].machine.name, instance.machine.name)

        async def cut() -> None:
            world.loop.network.cut(*link, both=False)

        before_next_append(monkeypatch, cut)
        deletion = instance.ask("DELETE", "/subjects/s")
        await eventually(world.records, lambda found: len(found) == 4)
        world.loop.network.heal(*link, both=False)
        world.loop.network.reset(*link)
        assert await deletion == [1]
        assert len(await world.records()) == 4

    play(scenario)


def test_each_instance_reads_what_another_has_just_confirmed():
    async def scenario(world: World) -> None:
        one, other = world.instance(), world.instance()
        for number in range(1, 4):
            assert await one.register("s", record("R", f"f{number}")) == number
            assert (await other.ask("GET", "/subjects/s/versions/latest"))["id"] == number
        assert await one.register("t", record("T")) == 4
        assert await other.ask("GET", "/schemas/ids/4") == record("T")

    play(scenario)


def test_known_schemas_are_served_while_the_cluster_is_down():
    async def scenario(world: World) -> None:
        instance, (node,) = world.instance(), world.nodes
        await instance.register("s", record("R"))
        node.crash(power=True)
        began_s = world.loop.time()
        assert await instance.ask("GET", "/schemas/ids/1") == record("R")
        assert world.loop.time() - began_s < 0.001
        assert await instance.register("s", record("R")) == 1
        assert await instance.ask("GET", "/schemas/ids/2") is Code.STORE_TIMEOUT
        assert await instance.register("t", record("T")) is Code.STORE_TIMEOUT
        node.start()
        assert await instance.register("u", record("U")) == 2
        await assert_kept(world, {1: ("s", record("R"))})

    play(scenario)


@pytest.mark.parametrize("is_recreated", [False, True])
def test_deleted_topic_empties_the_registry_but_frees_no_id(is_recreated):
    async def scenario(world: World) -> None:
        instance = world.instance()
        await instance.register("old", record("Old"))
        instance.machine.pause()
        async with Admin(world.bootstrap) as admin:
            await admin.delete_topic("_schemas")
        if is_recreated:  # The new topic has the same end offset as the old one.
            await world.create_topic()
            await world.instance().ask("PUT", "/config", {"compatibility": "FULL"})
        instance.machine.resume()
        assert await instance.ask("GET", "/subjects") == []
        assert await instance.ask("GET", "/schemas/ids/1") is Code.SCHEMA_NOT_FOUND
        assert await instance.register("new", record("New")) == 2
        await assert_kept(world, {2: ("new", record("New"))})

    play(scenario)


def test_default_level_applies_while_none_is_stored():
    async def scenario(world: World) -> None:
        async def level() -> str:
            return (await instance.ask("GET", "/config"))["compatibilityLevel"]

        world.options = world.options._replace(default_level="NONE")
        instance = world.instance()
        assert [await instance.register("s", record(name)) for name in "AB"] == [1, 2]
        await instance.ask("PUT", "/config", {"compatibility": "FULL"})
        assert await level() == "FULL"
        await instance.ask("DELETE", "/config")
        assert await level() == "NONE"
        async with Admin(world.bootstrap) as admin:
            await admin.delete_topic("_schemas")
        assert await instance.ask("GET", "/subjects") == []
        assert await level() == "NONE"

    play(scenario)


def test_instances_agree_on_the_sequence_after_compaction_and_expiry():
    """The last change is a tombstone, and the broker has forgotten the producer."""

    async def scenario(world: World) -> None:
        await world.create_topic(**COMPACT_SOON)
        old = world.instance()
        await old.register("gone", record("Gone"))
        for path in ("/subjects/gone", "/subjects/gone?permanent=true"):
            await old.ask("DELETE", path)

        async def records() -> list:
            async with Producer(world.bootstrap) as producer:
                await producer.send("_schemas", b"{}", key=b"{}")
            return await world.records()

        await eventually(records, lambda found: b"SCHEMA" not in b"".join(k for k, _ in found))
        await asyncio.sleep(5)
        new, acknowledged = world.instance(), {}
        await new.ask("GET", "/subjects")
        await asyncio.gather(
            register_many(old, "old", acknowledged, 2), register_many(new, "new", acknowledged, 2)
        )
        assert sorted(acknowledged) == [2, 3, 4, 5]
        await assert_kept(world, acknowledged)

    play(scenario, **{"producer.id.expiration.ms": "1000"})


def test_schema_under_a_key_in_another_order_does_not_return_after_compaction():
    async def scenario(world: World) -> None:
        await world.create_topic(**COMPACT_SOON)
        async with Producer(world.bootstrap) as producer:
            await producer.send("_schemas", b"not JSON", key=b"neither")
            key = {"subject": "s", "version": 1, "magic": 1, "keytype": "SCHEMA"}
            value = {"subject": "s", "version": 1, "id": 8, **record("R")}
            await producer.send(
                "_schemas", json.dumps(value).encode(), key=json.dumps(key).encode()
            )
        instance = world.instance()
        for path in ("/subjects/s", "/subjects/s?permanent=true"):
            assert await instance.ask("DELETE", path) == [1]
        await world.compact(instance, lambda found: not any(b"SCHEMA" in key for key, _ in found))
        assert await world.instance().register("s", record("R")) == 9

    play(scenario)


def test_new_topic_is_replicated_and_compacted():
    async def scenario(world: World) -> None:
        await world.instance().register("s", record("R"))
        async with Admin(world.bootstrap) as admin:
            (partition,) = (await admin.describe_topic("_schemas")).partitions.values()
            configs = await admin.describe_configs(ResourceType.TOPIC, "_schemas")
        assert len(partition.replicas) == 3
        assert [configs[key].value for key in ("cleanup.policy", "min.insync.replicas")] == [
            "compact",
            "2",
        ]

    play(scenario, brokers=3)


def test_topic_of_a_small_cluster_follows_the_brokers_minimum():
    async def scenario(world: World) -> None:
        world.options = world.options._replace(replication_factor=2)
        await world.instance().register("s", record("R"))
        async with Admin(world.bootstrap) as admin:
            configs = await admin.describe_configs(ResourceType.TOPIC, "_schemas")
        assert [configs[key].value for key in ("flush.messages", "min.insync.replicas")] == [
            "1",
            "2",
        ]

    play(scenario, brokers=3, **{"min.insync.replicas": "2"})


def test_lost_schemas_are_logged_and_their_ids_are_stored_at_once(caplog):
    async def scenario(world: World) -> None:
        instance = world.instance()
        for subject in ("s", ":.eu:s"):
            await instance.register(subject, record("Lost"))
        async with Admin(world.bootstrap) as admin:
            await admin.delete_topic("_schemas")
            await asyncio.sleep(3)
        await world.create_topic()  # This fails if the registry has created it.
        await eventually(world.records)
        instance.machine.crash(power=False)
        fresh = world.instance()
        assert [await fresh.register(each, record("New")) for each in ("t", ":.eu:t")] == [2, 2]

    with caplog.at_level("ERROR", "minikafka.registry"):
        play(scenario)
    assert [json.loads(each) for each in re.findall("lost this schema: (.*)", caplog.text)] == [
        {"subject": subject, "version": 1, "id": 1, **record("Lost")} for subject in (":.eu:s", "s")
    ]


def test_ids_that_cannot_be_stored_are_reported_once_and_stored_later(caplog):
    async def scenario(world: World) -> None:
        await world.instance().register("s", record("Lost"))
        async with Admin(world.bootstrap) as admin:
            await admin.delete_topic("_schemas")
            await world.create_topic(**{"cleanup.policy": "delete"})
            await asyncio.sleep(60)
            await admin.delete_topic("_schemas")
        await world.create_topic()
        await asyncio.sleep(20)
        assert await world.instance().register("t", record("New")) == 2

    with caplog.at_level("WARNING", "minikafka.registry"):
        play(scenario)
    assert caplog.text.count("cannot store the highest schema ids") == 1


@pytest.mark.parametrize("describes_producers", [True, False])
def test_batch_that_only_waits_for_a_replica_is_not_lost_or_applied_twice(
    caplog, monkeypatch, describes_producers
):
    """The second writer cannot tell it from a batch that a repair has removed."""

    async def unsupported(_: SchemaLog) -> None:
        raise BrokerError(ErrorCode.UNSUPPORTED_VERSION, "DescribeProducers")

    if not describes_producers:
        monkeypatch.setattr(SchemaLog, "expected_sequence", unsupported)

    async def scenario(world: World) -> None:
        world.options = world.options._replace(replication_factor=3)
        one, other = world.instance(), world.instance()
        for fields in ("", "a", "ab"):
            await one.register("s", record("R", *fields))
        await other.ask("PUT", "/config/t", {"compatibility": "NONE"})
        await other.register("t", record("T"))
        async with Admin(world.bootstrap) as admin:
            (partition,) = (await admin.describe_topic("_schemas")).partitions.values()
            brokers = {each.node_id: each for each in (await admin.describe_cluster()).nodes}
        leader = f"{brokers[partition.leader].host}:{brokers[partition.leader].port}"
        follower = next(each for each in world.nodes if each.address != leader)
        follower.machine.pause()
        deletion = one.ask("DELETE", "/subjects/t")
        await asyncio.sleep(0.5)
        late = other.ask("POST", "/subjects/u/versions", record("U"))
        await asyncio.sleep(4)
        follower.machine.resume()
        assert await deletion == [1]
        schema_id = (await late)["id"]
        assert (RESUME_KEY in dict(await world.records())) == describes_producers
        fresh = world.instance()
        assert await fresh.ask("GET", "/subjects") == ["s", "u"]
        assert await fresh.ask("GET", f"/schemas/ids/{schema_id}") == record("U")

    with caplog.at_level("ERROR", "minikafka.registry"):
        play(scenario, brokers=3, **{"broker.session.timeout.ms": "20000"})
    assert "has lost" not in caplog.text


@pytest.mark.parametrize(("partitions", "policy"), [(2, "compact"), (1, "compact,delete")])
def test_topic_that_would_lose_schemas_is_refused(partitions, policy):
    async def scenario(world: World) -> None:
        await world.create_topic(partitions, **{"cleanup.policy": policy})
        instance = world.instance()
        assert await instance.register("s", record("R")) is Code.STORE_ERROR
        with pytest.raises(UnsuitableTopicError):
            await instance.store.open()

    play(scenario)


def test_schema_that_exceeds_the_topics_limit_is_refused():
    async def scenario(world: World) -> None:
        await world.create_topic(**{"max.message.bytes": 500})
        instance = world.instance()
        assert await instance.register("s", record("R" * 500)) is Code.SCHEMA_TOO_LARGE
        assert await instance.register("s", record("R")) == 1

    play(scenario)
