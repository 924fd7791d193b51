"""Programs that copy their input in transactions. Each record must reach the output once."""

import asyncio
from collections import Counter
from contextlib import suppress

from property.sdk_programs import groups, isolation
from property.sdk_programs.groups import Group, Reader
from property.sdk_programs.inputs import TOPICS
from property.sdk_programs.program import ApplicationError

from minikafka_client import Consumer, Producer, ProducerFenced, TransactionAborted

FEATURES = {
    **groups.FEATURES,
    **isolation.FEATURES,
    "give_back": "Workers give their records back, inside a transaction or after it.",
    "handle": "Blocks send through their handle.",
    "helpers": "Within one transaction, several tasks read, copy and return.",
    "pause": "Partitions are paused and resumed.",
    "restart": "Workers fail after a transaction, and are replaced.",
    "tasks": "`gather` copies the records through the handle, and its tasks outlive a failure.",
    "workers": "Two tasks share the clients, and therefore read inside their transactions.",
}
EXCLUDES = {
    **groups.EXCLUDES,
    **isolation.EXCLUDES,
    # `give_back()` can repeat records that another task has copied in the same transaction.
    "helpers": {"give_back"},
}
_OUTPUT = "out"


async def run(program):
    group = Group(program)

    async def member(name, ending):
        while not ending.is_set():
            try:
                await Member(group, name).run(ending)
            except* ProducerFenced:
                # The manual allows this when the coordinator moves or restarts.
                program.check(program.has("faults", "crashes"), f"{name} was fenced")

    if program.has("isolated"):
        await isolation.place_coordinators(program)
    await program.create_topic(_OUTPUT, 2)
    async with asyncio.TaskGroup() as tasks:
        follower = tasks.create_task(_follow_output(group))
        await group.run(member)
        follower.cancel()
    copies = Counter(each.value for each in await program.simulation.records(_OUTPUT))
    repeated = [value for value, count in copies.items() if count > 1]
    program.check(not repeated, f"records were copied twice: {repeated[:5]}")


async def _follow_output(group):
    options = {"start": "earliest", "isolation_level": "read_committed", "fetch_max_wait_ms": 3000}
    async with Consumer(group.program.bootstrap, _OUTPUT, **options) as consumer:
        async for record in consumer:
            group.inputs.finish(record.value)


class Member:
    """A consumer, a transactional producer and their workers."""

    def __init__(self, group, name):
        self._group = group
        self._program = program = group.program
        self._name = name
        options = group.options(name)
        self._consumer = Consumer(program.bootstrap, *TOPICS, auto_commit_ms=None, **options)
        self._producer = Producer(program.bootstrap, transactional_id=name)

    async def run(self, ending):
        async with self._producer, self._consumer, asyncio.TaskGroup() as tasks:
            self._group.has_started.set()
            for number in range(2 if self._program.has("workers") else 1):
                tasks.create_task(self._supervise(f"{self._name}.{number}"))
            await ending.wait()
            self._consumer.stop()

    async def _supervise(self, name):
        while not self._consumer.stopped:
            with suppress(ApplicationError):
                await asyncio.create_task(self._work(name))

    async def _work(self, name):
        program, consumer = self._program, self._consumer
        reader = Reader(program, consumer)
        while not consumer.stopped:
            if consumer.assignment and program.maybe("pause", 0.1):
                consumer.pause(program.pick(*sorted(consumer.assignment)))
                asyncio.get_running_loop().call_later(1, self._resume)
            if program.has("workers", "helpers"):
                await self._transact(name, self._read_and_copy)
            elif records := await reader.read(name):
                await self._transact(name, self._copy, records)
            if program.maybe("give_back", 0.1):
                program.note(f"{name} calls give_back() after its transaction")
                consumer.give_back()
            if program.maybe("restart", 0.1):
                program.note(f"{name} fails")
                raise ApplicationError

    def _resume(self):
        if not self._consumer.stopped:
            self._consumer.resume()

    async def _transact(self, name, body, *arguments):
        async def block():
            async with self._producer.transaction(self._consumer) as handle:
                sender = handle if self._program.has("handle", "tasks") else self._producer
                await body(name, sender, *arguments)
                if self._program.maybe("isolated", 0.3):
                    raise ApplicationError

        try:
            await self._program.impatiently(block(), steps=10)
        except* (ApplicationError, TransactionAborted, TimeoutError) as errors:
            self._program.note(f"the transaction of {name} raises {errors.exceptions[0]!r}")

    async def _read_and_copy(self, name, sender):
        async def copy_lists(count):
            for _ in range(count):
                size = self._program.pick(1, 9)
                if records := await self._consumer.poll(max_records=size, timeout_ms=400):
                    self._program.note(f"{name} reads {[each.value for each in records]}")
                    await self._copy(name, sender, records)

        async def run_helpers():
            async with asyncio.TaskGroup() as tasks:
                tasks.create_task(copy_lists(1))
                tasks.create_task(copy_lists(2))

        if self._program.has("helpers"):
            await run_helpers()
        else:
            await copy_lists(1)

    async def _copy(self, name, sender, records):
        async def enrich(record):
            await self._program.work(failure_chance=0.04)
            sender.post(_OUTPUT, record.value)

        if self._program.maybe("give_back", 0.1):
            self._program.note(f"{name} gives its records back")
            self._consumer.give_back()
            return
        if self._program.has("tasks"):
            await asyncio.gather(*map(enrich, records))
            return
        for record in records:
            sender.post(_OUTPUT, record.value)
            await self._program.work(failure_chance=0.04)
