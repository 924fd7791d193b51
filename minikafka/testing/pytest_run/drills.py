"""Runs the cases of a drill as pytest tests, and adds their verdicts to pytest's summary."""

from collections.abc import Generator, Iterable, Iterator
from typing import Any, Final

import pytest

from minikafka.testing.awaitable import running_library
from minikafka.testing.cluster import Cluster
from minikafka.testing.drill.engine import (
    optional_incidents,
    require_incidents,
    run_case,
    skip_case,
)
from minikafka.testing.drill.plan import Plan
from minikafka.testing.drill.summary import summary
from minikafka.testing.drill.verdicts import Verdict
from minikafka.testing.environment import ignored_addresses

_PLUGIN: Final = "minikafka-drills"
__tracebackhide__ = True  # Hides these frames in pytest's tracebacks.


class _Drills:
    """A pytest plugin that remembers the verdicts of this process, by drill."""

    def __init__(self) -> None:
        self.verdicts: dict[str, list[Verdict]] = {}
        self.unreported: list[object] = []

    @pytest.hookimpl(hookwrapper=True)
    def pytest_runtest_makereport(self) -> Generator[None, Any]:
        report = (yield).get_result()
        if self.unreported:  # xdist forwards attributes of the report to the main process.
            report.kafka_drills, self.unreported = self.unreported, []


def drill_for_test(
    request: pytest.FixtureRequest, kafka: Cluster, /, *arguments: Any, **options: Any
) -> None:
    """Run the requesting test's incident, and fail or skip the test as the verdict says."""
    if running_library():
        pytest.fail("kafka_drill blocks, so call it from a test that is not async", pytrace=False)
    require_incidents(plan := Plan(*arguments, **options))
    incident, plugins = request.param, request.config.pluginmanager
    if not plugins.has_plugin(_PLUGIN):
        plugins.register(_Drills(), _PLUGIN)
    drills: Any = plugins.get_plugin(_PLUGIN)
    drill = _without_incident(request.node.nodeid, incident)
    earlier = drills.verdicts.setdefault(drill, [])
    # If a plugin repeats a failed test, the failure must not turn into a skip.
    earlier[:] = [each for each in earlier if each.incident != incident]
    verdict = skip_case(plan, incident, earlier) or run_case(kafka, plan, incident)
    if verdict.has_run and not any(each.has_run for each in earlier):
        verdict = verdict._replace(remarks=[*ignored_addresses(plan.variables), *verdict.remarks])
    earlier.append(verdict)
    drills.unreported.append(
        ((drill, plan.can_hinder_work, optional_incidents(plan)), tuple(verdict))
    )
    if verdict.verdict == "failed":
        pytest.fail("\n".join(verdict.report()), pytrace=False)
    if verdict.verdict == "skipped":
        pytest.skip(f"{incident}: {verdict.reason}")


def summary_lines(cases: Iterable[Any]) -> Iterator[str]:
    """Summarize each drill. `cases` are the items of the reports' attribute `kafka_drills`."""
    drills: dict[tuple[str, bool, tuple[str, ...]], list[Verdict]] = {}
    for key, fields in cases:
        drills.setdefault(key, []).append(Verdict(*fields))
    for (drill, can_hinder_work, optional), verdicts in sorted(drills.items()):
        counts, *advice = summary(verdicts, optional, can_hinder_work=can_hinder_work)
        yield f"minikafka: drill {drill}: {counts}"
        for each in verdicts:
            missed = [f"skipped, because {each.reason}"] if each.kind == "unreached" else []
            yield from (f"  {each.incident}: {text}" for text in (*missed, *each.remarks))
            yield from (f"    {line}" for line in each.output if missed)
        yield from (f"  {line}" for line in advice)


def _without_incident(test: str, incident: str) -> str:
    """Return the id that the cases of one drill share. Other parameters make another drill."""
    path, _, name = test.partition("::")
    function, _, parameters = name.partition("[")
    others = f"-{parameters.rpartition(']')[0]}-".replace(f"-{incident}-", "-", 1)[1:-1]
    return f"{path}::{function}" + (f"[{others}]" if others else "")
