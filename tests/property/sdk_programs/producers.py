"""Programs in which three tasks share a `Producer`.

An acknowledged record is stored once, unchanged, in its task's order and at the reported position.
No record is lost without a report, and no delivery is pending after `flush` or `close`. A task's
flush succeeds only if its posted records and discarded handles since its last one are stored.
"""

import asyncio
from collections import defaultdict
from contextlib import contextmanager, suppress

from property.sdk_programs.inputs import TOPICS
from property.sdk_programs.timeouts import StepTimeout

from minikafka_client import ClientError, NewTopic, Producer, RecordsLost

ANY_PRODUCER_FEATURES = {
    "gzip": "The batches are compressed.",
    "linger": "The batches wait for more records.",
    "oversize": "Some records are too large for one of the topics.",
    "small": "The batches and the buffer are tiny.",
}
FEATURES = ANY_PRODUCER_FEATURES | {
    "close": "The producer is closed while its tasks send, and `close` may be cancelled.",
    "expire": "The delivery timeout is shorter than a fault.",
    "grow": "A topic gets more partitions.",
    "unhooked": "There is no `on_failure`, so `flush` and `close` must raise for lost records.",
    "reuse": "The application overwrites its buffers after each call.",
    "serializer": "A serializer returns a view of the application's buffer.",
}
EXCLUDES = {}


async def create_outputs(program):
    await program.admin.create_topic(NewTopic(TOPICS[0], 1))
    await program.admin.create_topic(NewTopic(TOPICS[1], 2, configs={"max.message.bytes": 600}))


def producer_options(program):
    options = {"linger_ms": program.pick(5, 300)} if program.has("linger") else {}
    if program.has("small"):
        options |= {"buffer_bytes": 3000, "batch_bytes": 200}
    if program.has("gzip"):
        options["compression"] = "gzip"
    return options


def new_value(program, owner, oversize_chance):
    padding = program.random.randbytes(800 if program.maybe("oversize", oversize_chance) else 0)
    return f"{owner} {next(program.numbers)} ".encode() + padding


async def run(program):
    await create_outputs(program)
    writers, ending, partition_count = Writers(program), asyncio.Event(), 1
    has_ended = program.start_process(writers.run, ending)
    async for _ in program.steps(12):
        if program.maybe("grow", 0.2):
            partition_count += 1
            await program.grow_topic(TOPICS[0], partition_count)
    ending.set()
    await has_ended.wait()
    records = [each for topic in TOPICS for each in await program.simulation.records(topic)]
    await writers.check_reports(records)
    writers.check_contents(records)


class Writers:
    """A producer's tasks, and what the producer has told them."""

    def __init__(self, program):
        self._program = program
        self._deliveries = {}
        self._acknowledged = set()
        self._posted = set()
        self._unflushed = defaultdict(set)
        self._flushed = set()
        self._awaited = set()
        self._failed_count = 0

    async def run(self, ending):
        program = self._program
        options = producer_options(program)
        if not program.has("unhooked"):
            options["on_failure"] = self._count_failure
        if program.has("expire"):
            options["delivery_timeout_ms"] = 1500
        if program.has("serializer"):
            options["value_serializer"] = memoryview
        self._producer = Producer(program.bootstrap, **options)
        with self._counting_losses():
            await self._write_and_close(ending)

    @contextmanager
    def _counting_losses(self):
        try:
            yield
        except RecordsLost as lost:
            self._program.check(self._program.has("unhooked"), "a reported loss was raised")
            self._failed_count += int(str(lost).split()[0])

    async def _write_and_close(self, ending):
        program = self._program
        async with self._producer, asyncio.TaskGroup() as tasks:
            for name in "xyz":
                tasks.create_task(self._write(name))
            await ending.wait()
            if program.has("close"):
                step, is_late = program.pick(0, 1, 2, 9), program.pick(True, False)
                with suppress(TimeoutError), self._counting_losses():
                    await StepTimeout(self._producer.close(), step, is_late=is_late)

    def _count_failure(self, topic, partition, count, error):
        self._program.note(f"{count} records for {topic}-{partition} fail with {error!r}")
        self._failed_count += count

    async def _write(self, name):
        program = self._program
        while not program.is_calm:
            await asyncio.sleep(program.pick(0, 0, 0.002, 0.05, 0.7))
            call = program.pick("send", "await send", "post", "send_many", "flush", "ready")
            with suppress(ClientError, TimeoutError), self._counting_losses():
                if call == "send_many":
                    await self._send_many(name)
                elif call == "flush":
                    await self._flush(name)
                elif call == "ready":
                    await program.impatiently(self._producer.ready())
                else:
                    await self._send_one(name, call)

    async def _flush(self, name):
        earlier, own = list(self._deliveries.values()), self._unflushed.pop(name, set())
        await self._program.impatiently(self._producer.flush())
        self._program.check(all(each.done for each in earlier), "flush returned early")
        self._flushed |= own

    async def _send_one(self, name, call):
        program = self._program
        topic, value = program.pick(*TOPICS), new_value(program, name, 0.03)
        buffer = bytearray(value) if program.has("reuse") else value
        key, headers = program.pick(None, buffer), [("copy", buffer)]
        if call == "post":
            post_or_discard = program.pick(self._producer.post, self._producer.send)
            post_or_discard(topic, buffer, key=key, headers=headers)
            self._posted.add(value)
            self._unflushed[name].add(value)
        else:
            self._deliveries[value] = self._producer.send(topic, buffer, key=key, headers=headers)
        if program.has("reuse"):
            buffer[:] = bytes(len(buffer))
            headers.clear()
        if call == "await send":
            self._awaited.add(value)
            await program.impatiently(self._deliveries[value])

    async def _send_many(self, name):
        program = self._program
        values = [new_value(program, name, 0.03) for _ in range(program.pick(1, 5, 80))]
        topic, keys = program.pick(*TOPICS), program.pick(None, values)
        batches = await program.impatiently(self._producer.send_many(topic, values, keys=keys))
        count = sum(each.record_count for each in batches)
        program.check(count == len(values), f"send_many reported {count} of {len(values)} records")
        self._acknowledged.update(values)

    async def check_reports(self, records):
        check, stored = self._program.check, {each.value: each for each in records}
        check(len(stored) == len(records), "a record was stored twice")
        check(self._acknowledged <= stored.keys(), "send_many lost a record")
        lost = {*self._posted, *self._deliveries} - stored.keys()
        if self._program.has("unhooked"):
            lost -= self._awaited
            check(not lost & self._flushed, "a flush missed its own task's loss")
        check(len(lost) <= self._failed_count, "a lost record was not reported")
        for value, delivery in self._deliveries.items():
            check(delivery.done, "a delivery is pending after close")
            if delivery.done and not delivery.failure:
                position = (await delivery)[:3]
                check(stored.get(value, ())[:3] == position, f"{value[:9]} is not at {position}")
                self._acknowledged.add(value)

    def check_contents(self, records):
        check, latest = self._program.check, {}
        for record in records:
            copies = {record.key or record.value, *(value for _, value in record.headers)}
            check(copies == {record.value} and any(record.value), "a reused buffer was sent")
            if record.key and record.value in self._acknowledged:
                name, number, _ = record.value.split(b" ", 2)
                lane = name, record.topic, record.partition
                check(latest.get(lane, 0) < int(number), f"{record.value[:9]} was overtaken")
                latest[lane] = int(number)
