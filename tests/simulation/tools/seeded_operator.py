"""A seeded operator runs the real commands on a simulated cluster while its nodes fail.

The operator interrupts commands, and runs those that the doctor prints whenever their stated
conditions hold. After the faults, only the doctor's advice heals the cluster. Every acknowledged
record must then be readable, unless a fault alone explains its loss (see `Ledger`).

    PYTHONPATH=tests python -m simulation.tools.seeded_operator --first random --seeds 300 --jobs 2

`make seeded-operator` takes 15 minutes for 300 seeds. `SEEDS`, `SEED` and `JOBS` set the number of
seeds, the first one and the cores.
"""

import asyncio
import io
import itertools
import json
import logging
import re
import secrets
import sys
import tempfile
from argparse import ArgumentParser
from collections import Counter
from contextlib import redirect_stderr, redirect_stdout, suppress
from contextvars import ContextVar
from functools import partial
from multiprocessing import Pool
from typing import NamedTuple

import pytest
from simulation.tools.commands import run_action
from simulation.tools.operator_world import BROKERS, FAULTS, STATE_TOPIC, Ledger, World

from minikafka.cli.connecting.administration import new_survey
from minikafka.cli.exits import ToolError
from minikafka.doctor import examine_cluster
from minikafka.operations import OperationError, Survey, cluster_health, rounds
from minikafka.runtime.clock import WallClock
from minikafka.sim.loop import simulation
from minikafka_client import Admin, ClientError, Consumer, NewTopic, Producer, ResourceType

LOST = "acknowledged records are lost"
CALLED_HANGING = "a running transaction is called hanging"
ACTIONS = ("plan", "move", "factor", "balance", "cancel", "retire", "elect", "voters", "doctor")
ACTIONS += ("give up",)
"""`give up` runs the manual's unclean election for the brokers that are really gone."""
CONDITIONS = ("unclean", "lag", "transactions", "second operator")
"""Topic `a` allows unclean elections, two brokers get their metadata late, a producer replays old
events in transactions, or two operators work at once.
"""
PARTS = (*ACTIONS, *FAULTS, *CONDITIONS)
_ODDS = {"move": 1, "kill": 1, "voters": 0.2, "elect": 0.3, "second operator": 0.25}
_TOPICS, _PARTITIONS, _BUSY_S = ("a", "b"), 3, 25
_OUTPUT = ContextVar("output", default=None)


class Outcome(NamedTuple):
    seed: int
    violations: list[str]
    counts: Counter
    events: list[str]


class Ended(NamedTuple):
    """How a process ended, and the errors that it printed."""

    status: str
    errors: str = ""


class _Stdout(io.StringIO):
    """Gives each simulated process its own standard output."""

    def write(self, text):
        return len(text) if _OUTPUT.get() is None else _OUTPUT.get().write(text)


def advised_commands(remedy, gone, *, is_calm):
    """Return the commands in a remedy whose stated conditions hold. Only the text decides."""
    lines = []
    for sentence in re.split(r"(?<=\.) (?=[A-Z])", remedy):
        commands = re.findall(r"`minikafka ((?:cluster|partitions|transactions) [^`]*)`", sentence)
        condition = sentence.partition("`")[0]
        if commands and "permanently gone" in condition:
            named = re.findall(r"\d+", condition) or re.findall(r" (\d+)$", commands[0])
            holds = gone.issuperset(map(int, named)) if named else bool(gone)
        elif re.match("If this persists|Restart that broker", condition):
            holds = is_calm
        else:
            holds = not condition.startswith("If") or "left over from a reassignment" in condition
        lines += commands if holds else []
    return [line for line in lines if line != "cluster health"]


class Run:
    """One seed: its applications, its operators, and the final audit."""

    def __init__(self, loop, parts, patch=None):
        self.loop, self.random = loop, loop.stream("operator")
        drawn = [part for part in PARTS if self.random.random() < _ODDS.get(part, 0.5)]
        self.parts = parts or drawn
        self.world = World(loop, self.parts, patch)
        self.ledger: Ledger = self.world.ledger
        self.log, self.counts = self.world.log, self.world.counts
        self.serial, self.is_busy = itertools.count(), True

    # --- processes and commands

    async def process(self, name, work, limit_s=150, *, is_killed=False):
        """Run `work(survey)` in a new process, which gets Ctrl-C or SIGKILL after `limit_s`."""
        machine, bootstrap = self.loop.machine(f"op{next(self.serial)}"), self.world.bootstrap()
        ended = self.loop.create_future()

        async def main():
            async with asyncio.timeout(None if is_killed else limit_s), Admin(bootstrap) as admin:
                survey, errors = new_survey(admin, bootstrap, {}), []
                try:
                    await work(survey)
                except (OperationError, ToolError, ClientError) as error:
                    errors.append(error)
                errors += survey.gaps
                return Ended("failed" if errors else "succeeded", "\n".join(map(str, errors)))

        async def supervised():
            try:
                ended.set_result(await main())
            except TimeoutError:
                ended.set_result(Ended("interrupted"))
            except ClientError as error:
                ended.set_result(Ended("failed", str(error)))

        self.log(f"$ {name}")
        machine.start(supervised)  # The loop records any other exception as an error.
        await asyncio.wait([ended], timeout=limit_s + (0 if is_killed else 10))
        machine.crash(power=False)
        result = ended.result() if ended.done() else Ended("killed")
        self.world.look()
        self.log(f"  {name}: {result.status} {result.errors}")
        self.counts[f"commands {result.status}"] += 1
        return result

    async def command(self, line, *, may_interrupt=True):
        work, random = partial(run_action, line=line), self.random
        if not (self.is_busy and may_interrupt):
            return await self.process(line, work)
        limit_s = random.choice((0.02, 1, 3, 8, 20)) * random.random()
        return await self.process(line, work, limit_s, is_killed=random.random() < 0.5)

    async def reassign_from_file(self, topic, targets, options):
        entries = [{"topic": topic, "partition": n, "replicas": r} for n, r in targets.items()]
        self.log(f"the plan for {topic} is {targets}")
        with tempfile.NamedTemporaryFile("w") as file:
            print(json.dumps({"partitions": entries}), file=file, flush=True)
            await self.command(f"partitions reassign --from-file {file.name} {options}")

    async def operate(self):
        actions = [part for part in self.parts if part in ACTIONS]
        while self.is_busy and actions:
            await self.act(self.random.choice(actions))
            await asyncio.sleep(self.random.expovariate(1.2))

    async def act(self, action):
        random, world = self.random, self.world
        topic, factor = random.choice(_TOPICS), random.randint(1, 3)
        throttle = random.choice(("", "", " --throttle 2K", " --throttle 20K"))
        execute = f"--execute{throttle}{random.choice(('', ' --no-wait'))}"
        remaining = [n for n in BROKERS if n not in world.gone]
        if action in ("plan", "factor"):
            world.factors[topic].add(factor)
        match action:
            case "plan":
                targets = {n: random.sample(remaining, factor) for n in range(_PARTITIONS)}
                await self.reassign_from_file(topic, targets, execute)
            case "move":
                brokers = random.sample(BROKERS, random.randint(max(world.factors[topic]), 3))
                listed = ",".join(map(str, brokers))
                await self.command(f"partitions reassign {topic} --brokers {listed} {execute}")
            case "factor":
                await self.command(f"partitions reassign {topic} -r {factor} {execute}")
            case "balance":
                await self.command(f"partitions reassign --all {execute}")
            case "retire":
                leaving = min(world.gone & {*BROKERS}, default=random.choice(BROKERS))
                await self.command(f"cluster retire {leaving}{throttle}")
            case "voters":
                n = random.choice(world.voters)
                add = f"cluster add-voter {n} --listener CONTROLLER://n{n}:9093"
                await self.command(random.choice((add, f"cluster remove-voter {n}")))
            case "doctor":
                await self.follow_doctor()
            case "give up":
                if lost := ",".join(map(str, sorted(world.gone))):
                    await self.follow(f"partitions elect --unclean --lost {lost}")
            case _:
                await self.command(f"partitions {action}")

    # --- advice

    async def follow_doctor(self):
        findings = []

        async def examine(survey):
            report = await examine_cluster(survey.admin, watch_s=0.5)
            # Adding replicas to every topic would end the runs with single replicas too soon.
            findings.extend((*report.findings, *report.notes[: self.random.choice((0, 0, 9))]))

        await self.process("doctor", examine)
        for finding in findings:
            if finding.code == "hanging-transaction":
                self.world.violate(f"{CALLED_HANGING} by the doctor")
            for line in advised_commands(finding.remedy, self.world.gone, is_calm=not self.is_busy):
                self.counts[f"advice for {finding.code}"] += 1
                await self.follow(line)

    async def follow(self, line):
        """Run an advised command, and take the way forward that a refusal names."""
        if resized := re.match(r"partitions reassign (\S+) -r (\d)", line):
            self.world.factors[resized[1]].add(int(resized[2]))
        errors = (await self.command(line)).errors
        if "--allow-fewer-replicas" in errors:
            await self.command(f"{line} --allow-fewer-replicas")
        for topic, number, winner in re.findall(
            r"(\S+)-(\d+): skipped.* or stop broker (\d+) and add it to --lost", errors
        ):
            lost = ",".join([winner, *re.findall(r"--lost (\S+)", line)])
            elect = f"partitions elect {topic}:{number} --unclean --lost {lost}"
            self.counts["advice for a replica that is ahead"] += 1
            await self.world.while_stopped(int(winner), partial(self.follow, elect))

    async def abort_hanging(self, survey):
        """Keep aborting what `find-hanging` reports, as a monitoring script would."""
        while self.is_busy:
            _OUTPUT.set(output := io.StringIO())
            with suppress(ClientError, OperationError):  # The script tries again.
                await run_action(
                    Survey(survey.admin, 1), "transactions find-hanging --topic tx --json"
                )
                for offset in (each["startOffset"] for each in json.loads(output.getvalue())):
                    self.world.violate(f"{CALLED_HANGING} at offset {offset}")
                    abort = f"transactions abort tx 0 --start-offset {offset} --if-hanging"
                    await run_action(Survey(survey.admin, 1), abort)
            await asyncio.sleep(0.7)

    # --- applications

    async def create(self, survey):
        for topic in _TOPICS:
            configs = {
                "min.insync.replicas": self.random.choice((1, 1, 2)),
                "unclean.leader.election.enable": topic in self.ledger.unclean_topics,
            }
            (factor,) = self.world.factors[topic]
            self.log(f"{topic} has {configs}")
            await survey.admin.create_topic(NewTopic(topic, _PARTITIONS, factor, configs))
        if "transactions" in self.parts:
            for topic, count in ("tx", 1), (STATE_TOPIC, 2):
                await survey.admin.create_topic(NewTopic(topic, count, 2))

    async def write(self, producer, topic, number):
        """Write two large records, which make throttled moves slow, and then small ones."""
        for count in itertools.takewhile(lambda _: self.is_busy, itertools.count()):
            key = self.ledger.key(topic, number, count)
            with suppress(ClientError):  # Only an acknowledged record must survive.
                value = bytes(15_000 if count < 2 else 1)
                await producer.send(topic, value, key=key, partition=number)
                self.ledger.acknowledge(topic, number, key)
            await asyncio.sleep(0 if count < 2 else 3 - self.loop.now % 3)

    async def replay(self, name):
        """Write records that are an hour old, so that only the coordinator vouches for them."""
        while self.is_busy:
            with suppress(ClientError):
                async with Producer(self.world.bootstrap(), transactional_id=name) as producer:
                    while self.is_busy:
                        key = self.ledger.key("tx", 0, next(self.serial))
                        old_ms = WallClock().now_ms() - 3_600_000
                        async with producer.transaction():
                            await producer.send("tx", b"", key=key, timestamp_ms=old_ms)
                            await asyncio.sleep(4)
                        self.ledger.acknowledge("tx", 0, key)
            await asyncio.sleep(0.5)

    async def applications(self):
        async with Producer(self.world.bootstrap(), retry_backoff_ms=1000) as producer:
            writers = [self.write(producer, t, n) for t in _TOPICS for n in range(_PARTITIONS)]
            if "transactions" in self.parts:  # Each id has its own coordinator partition.
                writers += [self.replay("replay-0"), self.replay("replay-1")]
            await asyncio.gather(*writers)

    # --- the run

    async def audit(self, survey):
        world, read = self.world, set()
        readable = [key for key, each in world.states.items() if each.leader >= 0]
        options = {"start": "earliest", "isolation_level": "read_committed"}
        async with Consumer(world.bootstrap(), **options) as consumer:
            consumer.assign([key for key in readable if key[0] != STATE_TOPIC])
            read = {each.key async for each in consumer.records(3000)}
        self.counts["records acknowledged"] += len(self.ledger.acknowledged)
        self.counts["records lost to faults"] += len(self.ledger.acknowledged - read)
        if lost := self.ledger.acknowledged - read - self.ledger.excused:
            world.violate(f"{LOST}: {b' '.join(sorted(lost)).decode()}")
        if not world.is_healed():
            world.violate(f"the advice did not heal the cluster: {await cluster_health(survey)}")
        for topic in world.image.topics:
            if any("throttled" in key for key in world.image.config(ResourceType.TOPIC, topic)):
                world.violate(f"{topic} is still throttled")

    async def play(self):
        world = self.world
        await world.start()
        assert (await self.process("create", self.create)).status == "succeeded"
        writing = self.loop.machine("app").start(self.applications)
        await asyncio.sleep(1)
        workers = [self.operate() for _ in range(1 + ("second operator" in self.parts))]
        if "transactions" in self.parts:
            workers.append(self.process("find-hanging", self.abort_hanging))
        working = asyncio.gather(*workers)
        await world.inject_faults(_BUSY_S)
        self.is_busy = False
        await working
        await world.end_faults()
        for _ in range(6):
            await self.follow_doctor()
            await self.command("partitions moves --wait")
            if await world.until(lambda: world.is_healed() and writing.done(), 10):
                break
        await asyncio.sleep(2)  # The last markers and high watermarks are on their way.
        if (ended := await self.process("audit", self.audit)).status != "succeeded":
            world.violate(f"the audit {ended.status}: {ended.errors}")
        world.finish()


def run_operator(seed, parts=None):
    """Run one seed with the given parts, or with those that the seed draws."""
    with (
        redirect_stdout(_Stdout()),
        redirect_stderr(io.StringIO()),
        pytest.MonkeyPatch.context() as patch,
        simulation(f"operator {seed}", limit_s=3000) as loop,
    ):
        run = Run(loop, parts, patch)
        patch.setattr(rounds, "BATCH_PARTITIONS", run.random.choice((2, 2000, 2000)))
        run.log(f"the parts are {run.parts}, and a round has {rounds.BATCH_PARTITIONS} moves")
        loop.run_until_complete(run.play())
        return Outcome(seed, run.world.violations, run.counts, run.world.events)


def main():
    parser = ArgumentParser(description=__doc__.partition("\n")[0])
    parser.add_argument("--first", default="0", help="the first seed, or `random`")
    parser.add_argument("--seeds", type=int, default=1, help="the number of seeds")
    parser.add_argument("--jobs", type=int, default=1, help="the number of processes")
    parser.add_argument("--only", nargs="+", choices=PARTS, help="parts to use instead of a draw")
    parser.add_argument("--verbose", action="store_true", help="print each seed's events")
    options = parser.parse_args()
    first = secrets.randbelow(10**9) if options.first == "random" else int(options.first)
    seeds, counts, failed = range(first, first + options.seeds), Counter(), 0
    with Pool(options.jobs, logging.disable) as pool:
        for outcome in pool.imap(partial(run_operator, parts=options.only), seeds):
            counts.update(outcome.counts)
            failed += bool(outcome.violations)
            lines = outcome.events if options.verbose else outcome.violations
            sys.stdout.writelines(f"seed {outcome.seed}: {line}\n" for line in lines)
            sys.stdout.flush()
    totals = ", ".join(f"{name} {count}" for name, count in sorted(counts.items()))
    sys.stdout.write(f"{len(seeds)} seeds from {first}, {failed} failed\n{totals}\n")
    return int(failed > 0)


if __name__ == "__main__":
    sys.exit(main())
