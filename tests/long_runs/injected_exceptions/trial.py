"""Runs one seed of the combined simulation, and forks it at each call that is to fail.

The child raises the exception, finishes the run and reports its verdict, while the parent waits and
then continues without an exception. An injection thus costs only the rest of a short run.
"""

import asyncio
import math
import os
import pickle
import signal
import sys
import traceback
from collections.abc import Callable
from contextlib import suppress
from types import FrameType
from typing import Final, NamedTuple, NoReturn

from long_runs.injected_exceptions.sites import Sampler
from long_runs.injected_exceptions.verdict import BROKEN, SURVIVED, Judge, Verdict
from minikafka.protocol.errors import ErrorCode
from minikafka.runtime.tasks import yield_to_loop
from minikafka.sim.cluster.cluster import SimCluster
from minikafka.sim.cluster.schedule import Fault
from minikafka.sim.combined import catalog, workload
from minikafka.sim.combined.ledger import MAIN
from minikafka.sim.loop import SimLoop
from minikafka.sim.node import BrokerNode
from minikafka.sim.runner import Options, Part, Plan, simulate
from minikafka_client import BrokerError

_TOPOLOGIES: Final = ("3", "1", "3", "1", "1+3")
"""A single node has no copy that could hide a loss, and costs a quarter as much."""
_ALWAYS: Final = ("writer", "transactor", "member", "short sessions", "checkpoints")
_SOMETIMES: Final = (
    *("copier", "sharer", "auditor", "consumer protocol", "transactions v1", "compression"),
    *("second topic", "two replicas", "preallocate", "compaction", "tombstones expire"),
    *("retention", "fsync", "internal segments", "metadata snapshots", "log snapshots"),
    *("dynamic voters", "short slices", "slow moves"),
)
_ACTIONS: Final = (
    *("change policy", "delete records", "add partition", "recreate topic", "reassign"),
    *("move leader", "move log", "depose", "kill client", "clean stop", "kill"),
)
"""None of these lets Kafka lose a record. Most seeds lack a restart, which would hide a hang."""
_ACTIONS_PER_SEED: Final = 3
_FAULTS_FOR_S: Final = 2.0
_AFTERMATH_S: Final = 0.4
"""How long the clients continue at their usual pace after an injection."""
_TICK: Final = "tick"
"""A fault without an effect. The clients work until the last fault, so ticks set the duration."""
_CPU_LIMIT_S: Final = 40


class Injection(NamedTuple):
    """One exception, with the virtual time and the machine at which it was raised."""

    site: str
    at_s: float
    host: str
    verdict: Verdict


class _Injector(Part):
    """Watches every call from the creation of the first topic to the end of the other faults."""

    def __init__(
        self, sampler: Sampler, report: Callable[[Injection], None], *, tells_story: bool
    ) -> None:
        self._sampler = sampler
        self._report = report
        self._tells_story = tells_story
        self._clients_began_s = math.inf
        self._pipe = -1
        self.is_child = False

    def plan(self, loop: SimLoop, options: Options) -> Plan:
        """Plan a combined run, but a shorter one that includes this part and its judge."""
        plan = workload._plan(loop, options)
        share = _FAULTS_FOR_S / plan.parameters.faults_for_s
        actions = sorted(plan.schedule, key=lambda each: each.draw)[:_ACTIONS_PER_SEED]
        self._schedule = [each._replace(at_s=each.at_s * share) for each in actions]
        for number in range(1, 11):
            self._schedule.append(Fault(number, _TICK, number * _FAULTS_FOR_S / 10, 0, "any", 0))
        self._schedule.sort(key=lambda each: each.at_s)
        settings = plan.parameters.settings | {"log.cleaner.backoff.ms": "200"}

        def make_parts(cluster: SimCluster) -> list[Part]:
            self._cluster, self.judge = cluster, Judge(cluster)
            cluster.fault_injector.workload_faults[_TICK] = lambda _: yield_to_loop()
            self._nodes = {node.machine: node for node in cluster.nodes.values()}
            return [self, *plan.make_parts(cluster), self.judge]

        return plan._replace(
            parameters=plan.parameters._replace(faults_for_s=_AFTERMATH_S, settings=settings),
            schedule=self._schedule,
            make_parts=make_parts,
        )

    async def set_up(self) -> None:
        sys.setprofile(self._profile)

    def start(self) -> None:
        self._clients_began_s = self._cluster.loop.now

    def calm_down(self) -> None:
        sys.setprofile(None)

    def _profile(self, frame: FrameType, event: str, _: object) -> None:
        if event == "call" and (site := self._sampler.site_that_fails(frame, self._is_eligible)):
            self._fork(site, frame, self._nodes[self._cluster.loop.current.machine])

    def _is_eligible(self, earliest_s: float) -> bool:
        loop = self._cluster.loop
        if loop.now < earliest_s or (node := self._nodes.get(loop.current.machine)) is None:
            return False
        if MAIN not in self._cluster.metadata.image.topics:
            return False  # Most of the preparations, which a failed request would end, come first.
        # A start has very many sites, which mostly just end it.
        return node.is_serving or earliest_s == 0

    def _fork(self, site: str, frame: FrameType, victim: BrokerNode) -> None:
        loop = self._cluster.loop
        reading, self._pipe = os.pipe()
        if child := os.fork():
            os.close(self._pipe)
            with open(reading, "rb") as pipe:
                data = pipe.read()
            status = os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])
            reason = f"status {status}" if status != -signal.SIGVTALRM else "too much CPU time"
            silence = Verdict(BROKEN, f"the run has ended with {reason}")
            verdict = pickle.loads(data) if data else silence
            self._report(Injection(site, loop.now, victim.host, verdict))
            if self._sampler.is_over():
                sys.setprofile(None)  # Profiling is slow.
            return
        self.is_child = True
        asyncio._set_running_loop(loop)  # A fork forgets it.
        signal.setitimer(signal.ITIMER_VIRTUAL, _CPU_LIMIT_S)  # This ends an endless loop.
        self.judge.blame(victim)
        end_s = max(loop.now - self._clients_began_s, 0) + _AFTERMATH_S
        self._schedule[:] = [each for each in self._schedule if each.at_s < end_s]
        stack = "".join(traceback.format_stack(frame, 8)) if self._tells_story else ""
        self._cluster.findings.log_event(f"{victim.host} HAS AN EXCEPTION at {site}\n{stack}")
        raise MemoryError("injected")  # This also ends the profiling.

    def judge_escaped(self, error: Exception) -> Verdict:
        """Return the verdict on a run that `error` has ended."""
        is_refusal = isinstance(error, BrokerError) and error.code == ErrorCode.UNKNOWN_SERVER_ERROR
        if is_refusal and self.is_child and self._clients_began_s == math.inf:
            # The victim may fail a request, and no client has written a record that could be lost.
            return Verdict(SURVIVED, "a request that prepares the run has failed")
        stack = "".join(traceback.format_exception(error, limit=-3))
        return Verdict(BROKEN, f"a checker has failed: {stack}")

    def end_child(self, verdict: Verdict) -> NoReturn:
        if self._tells_story:
            timeline = self._cluster.findings.timeline
            sys.stdout.writelines(f"{at:9.3f} s  {what}\n" for at, what in timeline)
            sys.stdout.flush()
        with suppress(BrokenPipeError):  # The parent was interrupted.
            os.write(self._pipe, pickle.dumps(verdict))
        os._exit(0)


def run_seed(
    seed: int, sampler: Sampler, report: Callable[[Injection], None], *, tells_story: bool = False
) -> Verdict:
    """Report each injection of one seed, and return the verdict on the run without any."""
    injector = _Injector(sampler, report, tells_story=tells_story)
    try:
        simulate(
            "exceptions",
            injector.plan,
            seed,
            topology=_TOPOLOGIES[seed % len(_TOPOLOGIES)],
            faults=_ACTIONS,
            forced=_ALWAYS,
            omitted=sorted(catalog.PARTS.keys() - {*_ALWAYS, *_SOMETIMES}),
        )
        verdict = injector.judge.verdict()
    except Exception as error:  # noqa: BLE001  # A child must never return to the caller.
        verdict = injector.judge_escaped(error)
    finally:
        sys.setprofile(None)
    if injector.is_child:
        injector.end_child(verdict)
    return verdict
