"""Runs the members of a group beside their input.

Every group must finish and commit all records that were not deleted. No OffsetCommit request may
pass an unfinished record, no aborted record may be returned, and a recreated topic must not
receive its predecessor's offsets.
"""

import asyncio
from contextlib import suppress

from property.sdk_programs import inputs
from property.sdk_programs.inputs import TOPICS, Inputs

from minikafka_client import Timeout
from minikafka_client.group_coordinator import GroupCoordinator

ANY_GROUP_FEATURES = inputs.FEATURES | {
    "churn": "Two more members keep joining and leaving.",
    "fail": "The application raises exceptions while it handles records.",
}
FEATURES = ANY_GROUP_FEATURES | {
    "aborted": "The input contains aborted transactions.",
    "crashes": "The members' processes are killed, frozen and restarted.",
    "eager": "A classic group revokes all partitions in each rebalance.",
    "kip848": "The group uses the consumer protocol.",
    "latest": "The group starts at the end, before the first record is written.",
    "small": "The fetches and the buffers are tiny.",
    "static": "The members of a classic group have instance ids.",
}
EXCLUDES = {
    # A member that finds no committed offset starts at the end again, as it was told to.
    "latest": {"churn", "crashes"},
}
GROUP = "g"
_CATCH_UP_S = 200


class Group:
    def __init__(self, program):
        self.program = program
        self.inputs = Inputs(program)
        self.has_started = asyncio.Event()

    def options(self, name):
        """Return the options of the consumer that is the member `name`."""
        program = self.program
        options = {"group": GROUP}
        if program.has("latest"):
            options |= {"start": "latest", "on_out_of_range": "earliest"}
        if program.has("kip848"):
            options["group_protocol"] = "consumer"
        else:
            # A short session would expire before an isolated coordinator can mislead its member.
            session_ms = 20_000 if program.has("isolated") else 4000
            options |= {"session_timeout_ms": session_ms, "heartbeat_interval_ms": 400}
            options["assignors"] = ["range" if program.has("eager") else "cooperative-sticky"]
            # The manual warns that a static member's restart can keep its old subscription.
            restarts = program.has("crashes", "returns")
            if program.has("static") and not (restarts and program.has("subscribe")):
                options["group_instance_id"] = name
        if program.has("small"):
            options |= {"partition_max_bytes": 200, "max_buffered_bytes": 600}
            options["max_poll_records"] = program.pick(None, 3)
        return options

    async def run(self, member):
        """Run `member(name, ending)` for each member. It must return once `ending` is set."""
        program, ending = self.program, asyncio.Event()
        self._watch_commits()
        for topic in TOPICS:
            await self.inputs.create(topic)
        resident = program.start_process(member, "m1", ending)
        names = ["m2", "m3"] if program.has("churn") else []
        visitors = [program.start_process(self._visit, member, name) for name in names]
        if program.has("latest"):
            await self.has_started.wait()
        await self.inputs.feed(self._check_empty)
        for visitor in visitors:
            await visitor.wait()
        await self._catch_up()
        ending.set()
        await resident.wait()

    async def _visit(self, member, name):
        program = self.program
        while not program.is_calm:
            await asyncio.sleep(program.random.uniform(0, 2))
            ending = asyncio.Event()
            asyncio.get_running_loop().call_later(program.random.uniform(0, 4), ending.set)
            with suppress(Timeout):  # A fault can prevent the start.
                await member(name, ending)

    async def _catch_up(self):
        for _ in range(_CATCH_UP_S):
            if not (missing := self.inputs.unfinished()):
                break
            await asyncio.sleep(1)
        self.program.check(not missing, f"records were never finished: {missing[:5]}")
        for topic in TOPICS:
            await self.program.simulation.wait_until_consumed(GROUP, topic)

    async def _check_empty(self, topic):
        program = self.program
        if program.maybe("recreate", 0.6):  # Otherwise new records follow at once.
            await asyncio.sleep(1)
            # A coordinator that has not heard of the deletion still answers for the former topic.
            # With `isolated`, one broker hears nothing until the input ends, and is no coordinator.
            is_waiting = not program.has("isolated")
            while is_waiting and self.inputs.is_deletion_spreading():  # noqa: ASYNC110  # Virtual.
                await asyncio.sleep(0.1)
            offsets = await program.admin.list_group_offsets(GROUP)
            stale = {each: at for each, at in offsets.items() if each.topic == topic and at > 0}
            program.check(not stale, f"an empty topic has committed offsets: {stale}")

    def _watch_commits(self):
        commit = GroupCoordinator.commit_offsets

        async def watched(coordinator, offsets, topic_ids, *rest, **options):
            for (topic, partition), (offset, _) in offsets.items():
                passed = self.inputs.unfinished_below(topic_ids.get(topic), partition, offset)
                self.program.check(not passed, f"a commit passed unfinished records: {passed[:5]}")
            return await commit(coordinator, offsets, topic_ids, *rest, **options)

        self.program.patch.setattr(GroupCoordinator, "commit_offsets", watched)


class Reader:
    """Reads from a consumer in one of the ways that it offers."""

    def __init__(self, program, consumer):
        self._program = program
        self._style = program.pick("records", "records", "batches", "next_batch", "poll", "fill")
        count, timeout_ms = program.pick(1, 3, 20), program.pick(50, 700)
        if self._style in ("records", "batches"):
            self._call = getattr(consumer, self._style)().__anext__
        elif self._style == "next_batch":
            self._call = lambda: consumer.next_batch(timeout_ms)
        else:
            fill = self._style == "fill"
            self._call = lambda: consumer.poll(max_records=count, timeout_ms=timeout_ms, fill=fill)

    async def read(self, name):
        """Return the records of one read, or none after a timeout or a stop."""
        program = self._program
        try:
            if program.maybe("wait_for", 0.5):
                result = await asyncio.wait_for(self._call(), program.pick(1e-9, 0.003, 1))
            else:
                result = await program.impatiently(self._call())
        except TimeoutError, StopAsyncIteration:
            return []
        if records := [result] if self._style == "records" else list(result or ()):
            program.note(f"{name} reads {[each.value for each in records]} with {self._style}")
        return records
