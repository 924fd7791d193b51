"""Programs whose tasks write transactions through one `Producer`.

A transaction is stored completely and once, or not at all, and its task learns the true outcome.
"""

import asyncio
from collections import Counter, defaultdict
from contextlib import suppress

from property.sdk_programs import producers
from property.sdk_programs.inputs import TOPICS
from property.sdk_programs.producers import create_outputs, new_value, producer_options
from property.sdk_programs.program import ApplicationError

from minikafka_client import (
    ClientError,
    Producer,
    ProducerFenced,
    TransactionOutcomeUnknown,
)

FEATURES = producers.ANY_PRODUCER_FEATURES | {
    "explicit": "Tasks also call begin, commit and abort, and repeat a cancelled commit.",
    "fail": "The application raises exceptions inside transactions.",
    "gather": "`send_many` runs in a task of its own, which outlives a failed transaction.",
    "workers": "Three tasks write instead of one.",
}
EXCLUDES = {}


async def run(program):
    await create_outputs(program)
    writers, topics = Writers(program), list(TOPICS)
    has_ended = program.start_process(writers.run)
    async for _ in program.steps(12):
        if writers.late_topics:
            topics.append(writers.late_topics.pop(0))
            await program.create_topic(topics[-1], 1)
    await has_ended.wait()
    stored = Counter()
    for topic in topics:
        stored.update(each.value for each in await program.simulation.records(topic))
    program.check(max(stored.values()) == 1, "a record was stored twice")
    for number, values in writers.values.items():
        count, outcome = len(values & stored.keys()), writers.outcomes[number]
        allowed = {"committed": [len(values)], "aborted": [0], "in doubt": [0, len(values)]}
        program.check(
            count in allowed[outcome],
            f"transaction {number} is {outcome}, but stored {count} of {len(values)} records",
        )


class Writers:
    """A producer's tasks, with the values and the reported outcome of each transaction."""

    def __init__(self, program):
        self._program = program
        self.values = defaultdict(set)
        self.outcomes = {}
        self.late_topics = list("cdefgh") if program.has("gather") else []
        """The topics that are about to be created, so that `send_many` waits for their metadata."""

    async def run(self):
        program = self._program
        options = producer_options(program) | {"transaction_timeout_ms": 2000}
        while True:
            self._producer = Producer(program.bootstrap, transactional_id="t", **options)
            try:
                async with self._producer, asyncio.TaskGroup() as tasks:
                    for _ in range(3 if program.has("workers") else 1):
                        tasks.create_task(self._write())
                return
            except* ProducerFenced:
                # The manual allows this when the coordinator moves or restarts.
                program.check(program.has("faults"), "the only producer was fenced")

    async def _write(self):
        """Write transactions, until one shows that the calm program can still commit."""
        program = self._program
        while True:
            number, is_last = next(program.numbers), program.is_calm
            self.outcomes[number] = "aborted"
            try:
                if program.maybe("explicit", 0.7):
                    await self._with_calls(number)
                else:
                    await program.impatiently(self._with_block(number), steps=10)
            except (ApplicationError, ClientError, TimeoutError) as error:
                program.note(f"transaction {number} raises {error!r}")
                if type(error) not in (TimeoutError, TransactionOutcomeUnknown):
                    self.outcomes[number] = "aborted"
                if isinstance(error, ProducerFenced):
                    raise
            else:
                program.note(f"transaction {number} is committed")
                self.outcomes[number] = "committed"
                if is_last:
                    return
            await program.work()

    async def _with_block(self, number):
        async with self._producer.transaction():
            await self._fill(number)

    async def _with_calls(self, number):
        await self._producer.begin_transaction()
        try:
            await self._fill(number)
            await self._commit()
        except (ApplicationError, ClientError):
            await self._program.work()  # Another task may begin its transaction meanwhile.
            with suppress(ClientError):
                await self._producer.abort_transaction()
            raise

    async def _commit(self):
        try:
            await self._program.impatiently(self._producer.commit_transaction())
        except TimeoutError:
            await self._program.work()
            await self._producer.commit_transaction()

    async def _fill(self, number):
        program, producer = self._program, self._producer

        def value(oversize_chance=0.003):
            self.values[number].add(new := new_value(program, number, oversize_chance))
            return new

        program.note(f"transaction {number} has begun")
        for _ in range(program.pick(1, 2, 4)):
            topic, call = program.pick(*TOPICS), program.pick("send", "post", "send_many")
            if program.maybe("gather", 0.3):
                values = [value() for _ in range(program.pick(2, 70))]
                sending = producer.send_many(program.pick(topic, *self.late_topics[:1]), values)
                await asyncio.gather(sending, program.work(failure_chance=0.6))
            elif call == "send_many":
                await producer.send_many(topic, [value() for _ in range(program.pick(2, 70))])
            elif call == "send":
                await producer.send(topic, value())
            else:
                producer.post(topic, value(0.4))  # Only the commit may notice this failure.
            await program.work(failure_chance=0.15)
        self.outcomes[number] = "in doubt"
