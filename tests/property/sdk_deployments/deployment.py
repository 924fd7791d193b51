"""Carries out the steps of a plan on a simulated cluster, while a producer writes to all topics."""

import asyncio
from contextlib import suppress
from random import Random

from property.sdk_deployments.commits import report_commits
from property.sdk_deployments.faults import Faults, until
from property.sdk_deployments.instances import GROUP, Instance
from property.sdk_deployments.plans import HEARTBEAT_S, NEXT_STYLES, SESSION_S, SUBSCRIPTIONS
from property.sdk_deployments.promises import Promises
from simulation.sdk_world import World

from minikafka.sim.cluster.cluster import report_logged_exceptions
from minikafka.sim.loop import simulation
from minikafka_client import Admin, NewTopic, Producer, TopicPartition

_SETTINGS = {
    "auto.create.topics.enable": "false",
    "group.consumer.session.timeout.ms": str(1000 * SESSION_S),
    "group.consumer.min.session.timeout.ms": str(1000 * SESSION_S),
    "group.consumer.heartbeat.interval.ms": str(1000 * HEARTBEAT_S),
    "group.consumer.min.heartbeat.interval.ms": str(1000 * HEARTBEAT_S),
    # A failover must take less than a member's session.
    "broker.session.timeout.ms": "4000",
    # An idle cluster would otherwise use most of the CPU time.
    "metadata.max.idle.interval.ms": "0",
    "replica.fetch.wait.max.ms": "2500",
}
_SETTLING_S = 90
_QUIET_S = 8
"""Longer than the intervals of metadata refreshes and auto commits, plus a heartbeat."""


class Deployment:
    """The running instances by slot, and the steps that change them. Each step gets a `Random`."""

    def __init__(self, world, admin, producer, promises, release):
        self._loop = asyncio.get_running_loop()
        self._world = world
        self._admin = admin
        self._producer = producer
        self._promises = promises
        self._faults = Faults(world, admin, promises)
        self._release = release
        self._running = {}
        self._counts = {}
        self._writing = asyncio.Lock()
        self._has_started = asyncio.Event()
        self._is_settled = False

    async def run(self, plan):
        await self._create_topic("a", 4)
        await self._create_topic("b", 2)
        for slot in range(plan.instance_count):
            self._start(slot, self._release)
        await self._write()
        await self._settle()
        for number, step in plan.steps.items():
            self._promises.note(f"step {number}: {step.name}")
            writer = asyncio.create_task(self._keep_writing())
            await getattr(self, step.name)(Random(step.seed))
            self._is_settled = False
            await asyncio.sleep(step.pause_s or 2)
            async with self._writing:
                writer.cancel()
            if step.pause_s is None:
                await self._settle()
        if not self._is_settled:
            await self._settle()

    # -- releases ---------------------------------------------------------------------------------

    async def restart(self, random):
        promises, was_settled = self._promises, self._is_settled
        promises.disturbed.clear()
        for slot in self._slots(random):
            await self._roll(random, [slot], self._running[slot].release, may_overlap=False)
        if self._release.is_static and was_settled:
            await self._settle()
            promises.check(not promises.disturbed, f"{sorted(promises.disturbed)} were disturbed")

    async def change_topics(self, random):
        self._release = self._with_other_topics(random)
        await self._roll(random, self._slots(random), self._release)

    async def change_style(self, random):
        self._release = self._with_other_style(random)
        await self._roll(random, self._slots(random), self._release)

    async def canary(self, random):
        await self._roll(random, self._slots(random)[:1], self._with_other_topics(random))

    async def roll_back(self, random):
        change = random.choice([self._with_other_topics, self._with_other_style])
        slots = self._slots(random)[:2]
        await self._roll(random, slots, change(random))
        await self._roll(random, slots, self._release)

    async def subscribe(self, random):
        instance = self._running[self._slots(random)[0]]
        if instance.owned and not instance.release.is_service:
            await instance.subscribe(random.choice(SUBSCRIPTIONS))

    def _with_other_topics(self, random):
        return self._release._replace(topics=random.choice(SUBSCRIPTIONS))

    def _with_other_style(self, random):
        return self._release._replace(style=random.choice(NEXT_STYLES[self._release.style]))

    async def _roll(self, random, slots, release, *, may_overlap=True):
        """Replace the instances in some slots, in one of the ways of an orchestrator."""
        way = random.choice(["rolling", "rolling", "recreating"] + ["overlapping"] * may_overlap)
        if way == "recreating":
            await asyncio.gather(*(self._running[slot].stop() for slot in slots))
        for slot in slots:
            old = self._running[slot]
            # A static member that has yet to join would take the instance id from its successor.
            if way == "rolling" or (release.is_static and not old.owned):
                await old.stop()
                await asyncio.sleep(random.uniform(0, 3))
            self._start(slot, release)
            await asyncio.sleep(random.uniform(0.5, 1 if way == "recreating" else 5))
            await old.stop()

    def _start(self, slot, release):
        self._has_started.set()
        old = self._running.get(slot)
        self._running[slot] = Instance(self._promises, self._world.bootstrap, slot, release)
        if release.is_static and old is not None and old.ended_at > self._loop.now:
            old.successor, old.replaced_at = self._running[slot], self._loop.now

    def _slots(self, random):
        return random.sample(sorted(self._running), len(self._running))

    # -- scaling and faults -----------------------------------------------------------------------

    async def scale_up(self, random):
        """Add an instance, and perhaps restart another one while it gives partitions up."""
        others = list(self._running.values())
        self._start(max(each.slot for each in self._promises.instances) + 1, self._release)
        if random.random() < 0.5:
            await until(lambda: any(each.is_revoking for each in others), 5)
            for instance in [each for each in others if each.is_revoking][:1]:
                await self._roll(random, [instance.slot], instance.release)

    async def scale_down(self, random):
        if len(self._running) > 1:
            await self._running.pop(self._slots(random)[0]).stop()

    async def crash(self, random):
        victim = self._running[self._slots(random)[0]]
        self._promises.is_start_uncertain = True
        victim.crash(power=random.random() < 0.3)
        await asyncio.sleep(random.choice([1, 5, SESSION_S + 3]))
        self._start(victim.slot, victim.release)

    async def replace_unreachable(self, random):
        """Replace an instance that is cut off, perhaps with the other protocol, before it returns.

        After 45 seconds, a KIP-848 member has given up its partitions and wants to join again.
        """
        await self._faults.ended()
        old = self._running[self._slots(random)[0]]
        if not old.owned:
            return
        self._promises.is_start_uncertain = True
        with self._faults.unreachable(old, random):
            await asyncio.sleep(random.uniform(1, 5))
            self._start(old.slot, random.choice([self._release, self._with_other_style(random)]))
            await asyncio.sleep(random.choice([SESSION_S, 50]))
        await asyncio.sleep(8)
        await old.stop()
        await self._roll(random, [old.slot], self._release)

    async def disturb_links(self, random):
        await self._faults.start(self._faults.disturb_links, random, self._running)

    async def cut_off(self, random):
        await self._faults.start(self._faults.cut_off, random, self._running)

    async def move_coordinator(self, random):
        await self._faults.start(self._faults.move_coordinator, random)

    # -- topics -----------------------------------------------------------------------------------

    async def add_partition(self, random):
        await self._faults.ended()  # The replicas need all brokers.
        topic = random.choice(sorted(self._counts))
        await self._admin.create_partitions(topic, self._counts[topic] + 1)
        self._counts[topic] += 1

    async def create_or_delete_topic(self, random):
        await self._faults.ended()
        topic = random.choice("bcc")
        async with self._writing:
            if self._counts.pop(topic, None):
                self._promises.note(f"{topic} is deleted")
                self._promises.note_deleted(topic)
                await self._admin.delete_topic(topic)
            else:
                await self._create_topic(topic, 2)

    async def _create_topic(self, topic, count):
        self._promises.note(f"{topic} is created")
        self._promises.note_created(topic)
        await self._admin.create_topic(NewTopic(topic, count, len(self._world.nodes)))
        self._counts[topic] = count

    def _partitions(self):
        counts = self._counts.items()
        return [TopicPartition(topic, index) for topic, count in counts for index in range(count)]

    async def _keep_writing(self):
        """Write every few seconds, and just after each start, when a gap is most likely."""
        while True:
            with suppress(TimeoutError):
                async with asyncio.timeout(2.5):
                    await self._has_started.wait()
            self._has_started.clear()
            await asyncio.sleep(0.2)
            await self._write()

    async def _write(self):
        async def send(partition):
            value = f"{partition.topic}{partition.partition}@{sent_at:.2f}".encode()
            await self._producer.send(partition.topic, value, partition=partition.partition)
            self._promises.note_written(partition, value, sent_at)

        async with self._writing:
            sent_at = self._loop.now
            await asyncio.gather(*map(send, self._partitions()))

    # -- settling ---------------------------------------------------------------------------------

    async def _settle(self):
        """Wait until the group is quiet and has read everything, including one more write."""
        promises = self._promises
        await self._faults.ended()
        promises.changed_at = max(promises.changed_at, self._loop.now)
        await self._until_complete()
        promises.note_settled()
        await self._write()
        await self._until_complete()
        promises.note("the group has settled")
        self._is_settled = True

    async def _until_complete(self):
        deadline = self._loop.now + _SETTLING_S
        while complaint := await self._complaint():
            self._promises.check(self._loop.now < deadline, f"after {_SETTLING_S} s, {complaint}")
            await asyncio.sleep(1)

    async def _complaint(self):
        if self._loop.now < self._promises.changed_at + _QUIET_S:
            return "partitions are still moving"
        if complaint := self._promises.complaint_about(self._partitions()):
            return complaint
        group = await self._admin.describe_group(GROUP)
        if (group.state, len(group.members)) != ("Stable", len(self._running)):
            return f"the group is {group.state} with {len(group.members)} members"
        return None


def run_plan(plan):
    """Return the plan's timeline, or raise its failure with the timeline as a note."""

    async def main():
        async with Admin(world.bootstrap) as admin, Producer(world.bootstrap) as producer:
            await Deployment(world, admin, producer, promises, plan.release).run(plan)
            loop.stop()

    def on_error(_, context):
        promises.fail(context.get("exception") or RuntimeError(context["message"]))

    with simulation(plan.seed) as loop:
        promises = Promises(loop)
        promises.note(f"{plan.arguments}: {plan.broker_count} brokers, {plan.release}")
        world = World(loop, plan.broker_count, _SETTINGS, racks=False)
        loop.run_until_complete(world.start())
        loop.set_exception_handler(on_error)
        loop.at(2000, promises.check, False, "a step has not ended")
        loop.machine("app").start(main)
        with (
            report_logged_exceptions(lambda text: promises.check(False, text)),
            report_commits(promises.note_committed),
        ):
            loop.run_forever()
        # Closing the loop runs the instances' `finally` blocks, which are not part of the run.
        failure, timeline = promises.failure, "\n".join(promises.timeline)
    if failure is not None:
        failure.add_note(timeline)
        raise failure
    return timeline
