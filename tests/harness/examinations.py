"""The doctor as tests consult it. Getting into a state takes a moment, so they ask again."""

import asyncio
from collections.abc import Awaitable, Callable
from typing import Any

from harness.broker import RunningBroker
from minikafka.doctor import Finding, Report, examine_addresses
from minikafka.doctor.node_examination import NodeStart, examine_node

PATIENCE_S = 90
ANSWER_S = 30
"""For each answer, where no test is about one that does not come."""


async def examine(bootstrap: str, *, watch_s: float = 0, **client_options: Any) -> Report:
    return await examine_addresses(bootstrap, client_options, timeout_s=ANSWER_S, watch_s=watch_s)


async def examine_at_home(node: RunningBroker, timeout_s: float = ANSWER_S, **start: Any) -> Report:
    started = NodeStart(str(node.properties_file), **start)
    return await examine_node(started, None, {}, timeout_s=timeout_s, watch_s=0)


def codes(report: Report) -> list[str]:
    return [each.code for each in report.findings]


def found(report: Report, code: str) -> Finding:
    """The first finding or note of this kind."""
    matching = [each for each in (*report.findings, *report.notes) if each.code == code]
    assert matching, f"no {code} in {report}"
    return matching[0]


async def until_found(consult: Callable[[], Awaitable[Report]], *wanted: str) -> Report:
    """The first report with these findings, among others; without any named, with none at all."""
    deadline = asyncio.get_running_loop().time() + PATIENCE_S
    while True:
        report = await consult()
        if set(wanted) <= set(codes(report)) if wanted else not report.findings:
            return report
        assert asyncio.get_running_loop().time() < deadline, f"{wanted} are not in {report}"
        await asyncio.sleep(0.2)
