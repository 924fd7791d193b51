"""Programs whose tasks read from a `Consumer`.

Beyond the promises of every group, a single task receives each partition's records in order, and
no record is repeated without a reason.
"""

import asyncio
from contextlib import suppress

from property.sdk_programs import groups
from property.sdk_programs.groups import Group, Reader
from property.sdk_programs.inputs import TOPICS, deserialize
from property.sdk_programs.program import ApplicationError

from minikafka_client import ClientError, Closed, Consumer, Timeout

FEATURES = groups.FEATURES | {
    "assign": "The consumer chooses its partitions itself.",
    "cancel": "Workers are cancelled and replaced.",
    "close": "The consumer is closed while its workers are busy.",
    "commit": "Workers commit in addition to auto commit.",
    "committer": "A task that does not read commits.",
    "give_back": "Workers give their records back.",
    "hook_commit": "`on_revoked` commits.",
    "manual": "Auto commit is off, and workers commit after each read.",
    "new_loop": "Workers leave their loops and begin others.",
    "offsets": "A single worker commits the offsets of the records that it has handled.",
    "pause": "Partitions are paused and resumed.",
    "quiet": "A cancelled worker catches `CancelledError` and returns.",
    "returns": "One of several workers returns without handling its records.",
    "seek": "The consumer seeks backwards.",
    "subscribe": "The consumer drops one or all of its topics for a while.",
    "unreadable": "Some records cannot be deserialized.",
    "wait_for": "Reads are wrapped in `asyncio.wait_for`.",
    "workers": "Three tasks read instead of one.",
}
EXCLUDES = {
    # The records of a worker that has returned count as finished if a new task reads next, or if
    # any task calls `commit()`.
    "returns": {"cancel", "fail", "commit", "committer", "hook_commit", "manual"},
    # Without a subscription, nothing divides the partitions or finds new ones.
    "assign": {"churn", "grow", "recreate", "latest"},
    "latest": groups.EXCLUDES["latest"] | {"subscribe", "returns"},
    # A worker's own offsets would pass the unfinished records of the others.
    "workers": {"offsets"},
}
_REBALANCES = ("churn", "crashes", "faults", "grow", "recreate", "subscribe")
_REASONS_TO_REPEAT = (*_REBALANCES, "cancel", "fail", "give_back", "returns", "seek")


async def run(program):
    group = Group(program)

    async def member(name, ending):
        while not ending.is_set():
            await Member(group, name).run(ending)

    await group.run(member)
    if not program.has(*_REASONS_TO_REPEAT):
        repeated = [value for value, count in group.inputs.finished.items() if count > 1]
        program.check(not repeated, f"records were repeated: {repeated[:5]}")


class Member:
    """A consumer, its workers, and a task that interferes with both."""

    def __init__(self, group, name):
        self._group = group
        self._program = program = group.program
        self._inputs = group.inputs
        self._name = name
        self._workers = {}
        self._have_read = set()
        self._have_returned = set()
        options = group.options(name)
        options["auto_commit_ms"] = None if program.has("manual") else program.pick(20, 300, 5000)
        if program.has("hook_commit"):
            options["on_revoked"] = lambda _: self._commit()
        if program.has("unreadable"):
            options["value_deserializer"] = deserialize
            options["on_deserialization_error"] = self._set_aside
        topics = () if program.has("assign") else TOPICS
        self._consumer = Consumer(program.bootstrap, *topics, **options)

    async def run(self, ending):
        program = self._program
        async with self._consumer:
            await self._choose(*TOPICS)
            self._group.has_started.set()
            async with asyncio.TaskGroup() as tasks:
                for number in range(3 if program.has("workers") else 1):
                    tasks.create_task(self._supervise(f"{self._name}.{number}"))
                interference = tasks.create_task(self._interfere())
                # If no further read begins, only a restart repeats a returned worker's records.
                while not ending.is_set():
                    if program.is_calm and self._have_returned:
                        break
                    await asyncio.sleep(0.2)
                interference.cancel()
                program.note(f"{self._name} ends")
                if program.maybe("close", 0.6):
                    with suppress(TimeoutError):
                        await program.impatiently(self._consumer.close())
                self._consumer.stop()

    async def _supervise(self, name):
        while not self._consumer.stopped and name not in self._have_returned:
            task = self._workers[name] = asyncio.create_task(self._work(name))
            await asyncio.wait([task])
            error = None if task.cancelled() else task.exception()
            self._program.note(f"{name} has ended with {error!r}")
            if error is not None and not isinstance(error, ApplicationError):
                raise error
            await self._program.work()

    async def _work(self, name):
        program, reader = self._program, Reader(self._program, self._consumer)
        try:
            while (records := await self._read(reader, name)) or not self._consumer.stopped:
                if records and self._may_return() and program.maybe("returns", 0.2):
                    self._have_returned.add(name)
                    return
                await self._handle(name, records)
                if program.maybe("new_loop", 0.15):
                    reader = Reader(program, self._consumer)
        except Closed:
            if not program.has("close"):
                raise
        except asyncio.CancelledError:
            if not program.has("quiet"):
                raise

    def _may_return(self):
        """Return whether another worker remains, and the consumer knows them all as readers."""
        return len(self._have_returned) + 1 < len(self._have_read) == len(self._workers)

    async def _read(self, reader, name):
        if records := await reader.read(name):
            self._have_read.add(name)
        return records

    async def _handle(self, name, records):
        program = self._program
        for record in records:
            await program.work(failure_chance=0.04)
            if not self._consumer.stopped and program.maybe("give_back", 0.05):
                program.note(f"{name} gives its records back")
                self._consumer.give_back()
                return
            if not program.has("workers"):
                earlier = self._inputs.unfinished_before(record.value)
                program.check(not earlier, f"{record.value} overtook {earlier[:5]}")
            self._inputs.finish(record.value)
        if records and program.has("offsets"):
            await self._commit({(each.topic, each.partition): each.offset + 1 for each in records})
        elif (records and program.has("manual")) or program.maybe("commit", 0.3):
            await self._commit()

    async def _set_aside(self, error):
        await self._program.work()
        self._inputs.finish(error.record.value)

    async def _commit(self, offsets=None):
        with suppress(ClientError, TimeoutError):
            await self._program.impatiently(self._consumer.commit(offsets))

    async def _interfere(self):
        program, consumer = self._program, self._consumer
        while True:
            await asyncio.sleep(program.random.uniform(0, 0.6))
            partition = program.pick(*sorted(consumer.assignment) or [None])
            if program.maybe("cancel", 0.3):
                program.note(f"{(name := program.pick(*self._workers))} is cancelled")
                self._workers[name].cancel()
            # A worker does not repeat its last commit if that has failed.
            if program.maybe("committer", 0.4) or (program.is_calm and program.has("manual")):
                await self._commit()
            elif partition and program.maybe("seek", 0.05):
                program.note(f"{self._name} seeks to the start of {partition}")
                consumer.seek_to_start(partition)
            elif program.maybe("seek", 0.05):
                program.note(f"{self._name} seeks to its committed offsets")
                consumer.seek_to_committed()
            elif partition and program.maybe("pause", 0.3):
                consumer.pause(partition)
                await asyncio.sleep(program.pick(0, 0.05, 2))
                consumer.resume()
            elif program.maybe("subscribe", 0.15):
                with suppress(TimeoutError):
                    kept = program.pick((), TOPICS[:1], TOPICS[1:])
                    await program.impatiently(self._choose(*kept))
                await asyncio.sleep(program.pick(0, 0.05, 1))
                await self._choose(*TOPICS)

    async def _choose(self, *topics):
        self._program.note(f"{self._name} chooses the topics {topics}")
        if not topics:
            await self._consumer.unsubscribe()
        elif self._program.has("assign"):
            counts = self._inputs.partition_counts
            self._consumer.assign([(each, n) for each in topics for n in range(counts[each])])
        else:
            try:
                await self._consumer.subscribe(*topics)
            except Timeout:
                if not self._program.has("crashes"):
                    raise
                await self._choose(*topics)  # The process was frozen beyond the call's time limit.
