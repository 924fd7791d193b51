"""Judges the rest of a simulation after one node, the victim, has had an exception.

The combined workload's checkers apply, so no acknowledged record, offset or transaction may be
lost, and no aborted record may be read. No other node may stop or see an exception. The victim may
fail requests and may exit, but must then start again.

If the cluster does not recover by itself, that is a *hang*. The victim is then killed, as an
operator would do, so that the audit can still look for a loss. It is no hang if the victim has
*isolated* the fault until its next start, and reports that: the cleaner may skip a log, and a log
directory may go offline.
"""

import asyncio
from collections.abc import Awaitable, Callable
from functools import partial
from typing import Any, Final, NamedTuple

from minikafka.sim.cluster.branch_probes import wrap
from minikafka.sim.cluster.cluster import AVAILABLE, NO_EXCEPTION, SimCluster
from minikafka.sim.cluster.coordinator_checker import EXPECTED_CODES, OTHERS_UNAFFECTED
from minikafka.sim.cluster.watcher import replicas_of
from minikafka.sim.combined.world import ENDED_EARLY, INTACT
from minikafka.sim.node import BrokerNode
from minikafka.sim.runner import Part, Patches

SURVIVED: Final = "survived"
EXITED: Final = "exited"
ISOLATED: Final = "isolated"
HUNG: Final = "HUNG"
BROKEN: Final = "BROKEN"
ONLY_THE_VICTIM: Final = "no other node stops"


class Verdict(NamedTuple):
    """The outcome of one injection, which is one of the constants above, and its reason."""

    outcome: str
    detail: str = ""


class Judge(Part):
    """Watches a cluster. Until `blame` is called, the usual rules apply."""

    def __init__(self, cluster: SimCluster) -> None:
        self._cluster = cluster
        self._victim: BrokerNode | None = None
        self._has_exited = self._has_isolated = False
        self._hang = ""

    def patches(self) -> Patches:
        cluster = self._cluster
        yield wrap(cluster.findings, "violate", self._violate)
        yield wrap(cluster.loop, "call_exception_handler", self._unhandled)
        yield wrap(cluster, "until", self._wait)
        yield wrap(cluster, "within", self._wait)
        for node in cluster.nodes.values():
            yield wrap(node, "_exited", partial(self._exited, node))

    def blame(self, victim: BrokerNode) -> None:
        self._victim = victim
        victim.had_disk_fault = True  # Like a disk fault, the exception excuses an unclean exit.

    def calm_down(self) -> None:
        self._restart_if_isolated()

    async def finish(self) -> None:
        self._restart_if_isolated()

    def _restart_if_isolated(self) -> None:
        victim = self._victim
        if not (victim and victim.broker) or (replicas := replicas_of(victim.broker)) is None:
            return
        online = replicas.log_manager.online_directories
        if replicas.uncleanable or len(online) < len(victim.log_dirs):
            self._has_isolated = True
            victim.crash(power=False)

    def verdict(self) -> Verdict:
        findings = self._cluster.findings
        if violations := findings.violations:
            is_hang = violations[0].startswith(AVAILABLE)
            return Verdict(BROKEN, violations[0] + is_hang * " (even after a restart)")
        if ENDED_EARLY in findings.reached:  # None of this run's other faults may lose a record.
            return Verdict(BROKEN, ENDED_EARLY)
        if self._hang:
            return Verdict(HUNG, self._hang)
        if self._has_isolated:
            return Verdict(ISOLATED)
        return Verdict(EXITED if self._has_exited else SURVIVED)

    def _violate(self, violate: Callable[[str, str], None], rule: str, message: str) -> None:
        if self._victim is None:
            violate(rule, message)
        elif rule == AVAILABLE and not self._hang:
            self._hang = message
            self._cluster.findings.log_event(f"the victim is killed, because {message}")
            self._victim.crash(power=False)
        elif not self._is_excused(rule, message):
            violate(rule, message)

    def _is_excused(self, rule: str, message: str) -> bool:
        """Return whether a violation only says that the victim has failed a request or a task."""
        if rule in (NO_EXCEPTION, EXPECTED_CODES, OTHERS_UNAFFECTED):
            return self._is_in_victim()
        return rule == INTACT and "UNKNOWN_SERVER_ERROR" in message

    def _is_in_victim(self) -> bool:
        return bool(self._victim and self._cluster.loop.current.machine is self._victim.machine)

    def _unhandled(self, report: Callable[[dict[str, Any]], None], context: dict[str, Any]) -> None:
        # A task whose exception nobody has read is reported only when its process ends.
        if not (self._is_in_victim() or isinstance(context.get("exception"), MemoryError)):
            report(context)

    async def _wait(self, wait: Callable[..., Awaitable[None]], *arguments: Any) -> None:
        hang = self._hang
        await wait(*arguments)
        if self._hang != hang:
            await wait(*arguments)

    def _exited(
        self,
        node: BrokerNode,
        exited: Callable[[asyncio.Task[None]], None],
        task: asyncio.Task[None],
    ) -> None:
        if not node.down.is_set() and (error := node.failure or task.exception()):
            self._cluster.findings.log_event(f"{node.host} exits with {error!r}")
            self._has_exited = True
            message = f"{node.host} has exited with {error!r}"
            self._cluster.findings.require(node is self._victim, ONLY_THE_VICTIM, message)
        exited(task)
