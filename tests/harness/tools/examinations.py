"""Helpers that run the doctor in tests and wait for a finding to appear."""

from collections.abc import Awaitable, Callable
from typing import Any

from harness.brokers.broker import RunningBroker
from harness.waiting import eventually
from minikafka.doctor import Finding, Report, examine_addresses
from minikafka.doctor.node_examination import NodeStart, examine_node

PATIENCE_S = 180
ANSWER_S = 30
"""The request timeout for tests that do not expect a request to time out."""


async def examine(bootstrap: str, *, watch_s: float = 0, **client_options: Any) -> Report:
    return await examine_addresses(bootstrap, client_options, timeout_s=ANSWER_S, watch_s=watch_s)


async def examine_at_home(node: RunningBroker, timeout_s: float = ANSWER_S, **start: Any) -> Report:
    started = NodeStart(str(node.properties_file), **start)
    return await examine_node(started, None, {}, timeout_s=timeout_s, watch_s=0)


def codes(report: Report) -> list[str]:
    return [each.code for each in report.findings]


def found(report: Report, code: str) -> Finding:
    """Return the first finding or note that has the given code."""
    matching = [each for each in (*report.findings, *report.notes) if each.code == code]
    assert matching, f"no {code} in {report}"
    return matching[0]


async def until_found(consult: Callable[[], Awaitable[Report]], *wanted: str) -> Report:
    """Run the doctor until its report contains the `wanted` codes, and return that report.

    If no codes are given, wait for a report without findings.
    """
    return await eventually(
        consult,
        lambda report: set(wanted) <= set(codes(report)) if wanted else not report.findings,
        what=f"the findings {wanted}" if wanted else "a report without findings",
        timeout_s=PATIENCE_S,
        interval_s=0.2,
    )
