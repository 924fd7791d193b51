"""The SDK keeps its guarantees under the faults of `kafka_simulation`.

No service may raise an exception (`restart_on=()`). The seed also selects the group protocol.
"""

import asyncio
import random
from collections import defaultdict

from harness.documents import load_program

from minikafka_client import Admin, Consumer, Producer, Retry, ShareService, run

NUMBERS = range(45)
KEY_COUNT = 7
PROTOCOLS = (
    {"session_timeout_ms": 6000},
    {"group_protocol": "consumer"},
    {"session_timeout_ms": 6000, "assignors": ["range"]},
)
SHORT_SESSIONS = {
    f"group.{kind}.{limit}{name}": value
    for kind in ("consumer", "share")
    for limit in ("", "min.")
    for name, value in (("session.timeout.ms", 6000), ("heartbeat.interval.ms", 1000))
}


def group_options(sim, first):
    """Each test begins with a different protocol, so that one seed covers all of them."""
    protocol = PROTOCOLS[(first + sim.seed) % len(PROTOCOLS)]
    return {"group": "workers", "start": "earliest", **protocol}


def post(producer, topic, number):
    producer.post(topic, b"%d" % number, key=b"%d" % (number % KEY_COUNT))


def by_key(numbers):
    found = defaultdict(list)
    for number in numbers:
        found[number % KEY_COUNT].append(number)
    return found


async def numbers_in(sim, topic):
    return [int(record.value) for record in await sim.records(topic)]


async def feed(sim, topic, group):
    async with Producer(sim.bootstrap) as producer:
        async for number in sim.with_faults(NUMBERS):
            post(producer, topic, number)
    await sim.wait_until_consumed(group, topic)


def test_a_service_handles_records_in_key_order_or_dead_letters_them(kafka_simulation):
    handled, attempted, poison = [], set(), {4, 20, 40}

    async def handle(record):
        number = int(record.value)
        await asyncio.sleep(0.2 * random.random())
        if number in poison:
            raise ValueError("this record always fails")
        if number % 5 == 0 and number not in attempted:
            attempted.add(number)
            raise OSError("this record fails once")
        handled.append(number)

    async def worker(sim):
        options = {"dead_letter_topic": "dead", "retry": Retry(attempts=3), **group_options(sim, 0)}
        await run(handle, sim.bootstrap, "jobs", **options)

    async def scenario(sim):
        await sim.create_topic("jobs")
        await sim.create_topic("dead", 1)
        for _ in range(2):
            sim.start_service(worker, sim, restart_on=())
        await feed(sim, "jobs", "workers")
        assert by_key(dict.fromkeys(handled)) == by_key(n for n in NUMBERS if n not in poison)
        assert set(await numbers_in(sim, "dead")) == poison

    kafka_simulation(scenario, config=SHORT_SESSIONS)


def test_a_share_service_handles_or_dead_letters_every_record(kafka_simulation):
    handled = set()

    async def handle(record):
        await asyncio.sleep(0.2 * random.random())
        handled.add(int(record.value))

    async def worker(bootstrap):
        await ShareService(handle, bootstrap, "jobs", group="queue", dead_letter_topic="dead").run()

    async def scenario(sim):
        await sim.create_topic("jobs")
        await sim.create_topic("dead", 1)
        async with Admin(sim.bootstrap) as admin:
            await admin.alter_share_group_offsets("queue", {("jobs", n): 0 for n in range(3)})
        sim.start_service(worker, sim.bootstrap, restart_on=())
        await feed(sim, "jobs", "queue")
        assert handled | set(await numbers_in(sim, "dead")) == set(NUMBERS)

    kafka_simulation(scenario, config=SHORT_SESSIONS)


def test_the_manuals_exactly_once_loop_copies_each_record_once(kafka_simulation):
    def instance(sim, transactional_id):
        manual = load_program("client/transactions.md", "audit.py", sim.bootstrap)
        manual.Producer = lambda address, **_: Producer(address, transactional_id=transactional_id)
        manual.Consumer = lambda *args, **options: Consumer(
            *args, **options | group_options(sim, 1)
        )
        return manual.main

    async def scenario(sim):
        await sim.create_topic("debits")
        await sim.create_topic("audited")
        for transactional_id in ("first", "second"):
            sim.start_service(instance(sim, transactional_id), restart_on=())
        await feed(sim, "debits", "workers")
        assert by_key(await numbers_in(sim, "audited")) == by_key(NUMBERS)

    timeline = kafka_simulation(scenario, config=SHORT_SESSIONS)
    assert "adds debits-" in timeline
    assert "commits its transaction" in timeline


def test_producers_and_consumers_live_through_all_faults(kafka_simulation):
    pending, read_alone, read_in_group = asyncio.Queue(), [], []

    async def writer(bootstrap):
        async with Producer(bootstrap) as producer:
            while True:
                post(producer, "events", await pending.get())

    async def reader(bootstrap, options, read):
        async with Consumer(bootstrap, "events", **options) as consumer:
            async for record in consumer:
                read.append(int(record.value))

    async def scenario(sim):
        await sim.create_topic("events")
        sim.start_service(writer, sim.bootstrap, restart_on=())
        sim.start_service(reader, sim.bootstrap, {"start": "earliest"}, read_alone, restart_on=())
        sim.start_service(
            reader, sim.bootstrap, group_options(sim, 2), read_in_group, restart_on=()
        )
        async for number in sim.with_faults(NUMBERS, crashes=False):
            pending.put_nowait(number)
        for _ in range(60):
            if len(read_alone) < len(NUMBERS):
                await asyncio.sleep(1)
        await sim.wait_until_consumed("workers", "events")
        assert by_key(await numbers_in(sim, "events")) == by_key(NUMBERS)
        assert by_key(read_alone) == by_key(NUMBERS)
        assert by_key(dict.fromkeys(read_in_group)) == by_key(NUMBERS)

    kafka_simulation(scenario, config=SHORT_SESSIONS)
