"""Runs the scenarios of a suite, so that finished results survive a failure or an interruption."""

import sys
import tempfile
import time
import traceback
from argparse import Namespace
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from bench import report
from bench.cluster.comparison import ClusterComparison
from bench.command_line import not_installed
from bench.comparison import BrokerComparison, Results
from bench.contestants import Contestants
from bench.everyday.rounds import LoadFailed
from bench.scenario import ReportedScenario
from minikafka.experiments.lab.meters import OtherLoad, is_busy
from minikafka.experiments.report.markdown import table_markdown
from minikafka.experiments.report.page import load_notices
from minikafka.experiments.runner import interrupt_on_termination
from minikafka.runtime.system import raise_descriptor_limit

_LOAD_SAMPLE_S = 0.5


@contextmanager
def measuring(directory: Path | None = None) -> Iterator[Path]:
    """Prepare this process for a benchmark, and yield a temporary directory inside `directory`.

    SIGTERM and SIGHUP act like Ctrl-C during the block. If the machine is busy, a warning is
    printed before the block, while it is still cheap to stop, and after it.
    """
    raise_descriptor_limit()  # Apache Kafka inherits it, and keeps a file open for each replica.
    other_load = OtherLoad()
    time.sleep(_LOAD_SAMPLE_S)
    if is_busy(other_load.cores()):
        print("The machine is busy. Stop other programs to get reliable results.", file=sys.stderr)
    with (
        interrupt_on_termination(),
        tempfile.TemporaryDirectory(prefix="minikafka-bench-", dir=directory) as scratch,
    ):
        try:
            yield Path(scratch)
        finally:
            for notice in load_notices(other_load.cores()):
                print(notice.text, flush=True)


class Run:
    """Collects the results of the scenarios that finish all their rounds, and the failures."""

    def __init__(self, competing: Contestants, options: Namespace, scratch: Path) -> None:
        self.names = list(competing)
        self.scratch = scratch
        self.finished: list[ReportedScenario] = []
        self.results: Results = {}
        self.failures: list[str] = []
        self.other_load_cores: float | None = None
        """The average number of cores that other programs used. `save` sets it."""
        self._other_load = OtherLoad()
        self._terms = (competing, options.rounds, scratch)
        self._options = options

    def measure(
        self, kind: type[BrokerComparison | ClusterComparison], scenarios: Sequence[Any]
    ) -> None:
        """Run the scenarios. If one fails, run the remaining ones on new brokers."""
        while scenarios:
            comparison = kind(*self._terms)
            try:
                comparison.run(scenarios)
            except Exception as error:  # A failure must not stop the other scenarios.
                if _follows_interrupt(error):
                    raise KeyboardInterrupt from error
                self.failures.append(f"{comparison.current} FAILED: {_reason(error)}")
                print(self.failures[-1], file=sys.stderr)
            finally:
                for each in filter(comparison.has_finished, scenarios):
                    self.finished.append(each)
                    self.results[each.name] = comparison.results[each.name]
            attempted = {*self.results, comparison.current}
            scenarios = [each for each in scenarios if each.name not in attempted]

    def save(self, prefix: str = "") -> str:
        """Save the finished scenarios as JSON, and return a sentence that names the file."""
        self.other_load_cores = cores = self._other_load.cores()
        if not self.finished:
            return "No scenario finished."
        path = report.write_json(self.finished, self.results, self.names, cores, prefix)
        return report.closing_line(self._options.rounds, path)

    def markdown(self, scenarios: Sequence[ReportedScenario]) -> str:
        busy = is_busy(self.other_load_cores)
        return table_markdown(report.table(scenarios, self.results, self.names, was_busy=busy))

    def exit_status(self) -> int:
        """Return the exit status. With `--check`, also print the result of that check."""
        passed = True
        if self._options.check:
            busy = is_busy(self.other_load_cores)
            passed, message = report.check(self.finished, self.results, self.names, was_busy=busy)
            print(message, file=sys.stderr)
        return 0 if passed and not self.failures else 1


@contextmanager
def reported_run(competing: Contestants, options: Namespace, prefix: str) -> Iterator[Run]:
    """Yield a `Run`. However the block ends, save the finished scenarios and print their table."""
    with measuring(options.directory) as scratch:
        run = Run(competing, options, scratch)
        try:
            yield run
        finally:
            saved = run.save(prefix)  # Save first, because the terminal may be gone.
            if run.finished:
                print(run.markdown(run.finished))
            print("", *run.failures, saved, sep="\n", flush=True)


def _follows_interrupt(error: BaseException) -> bool:
    """Return whether `error` occurred in the cleanup after Ctrl-C, which also stops the brokers."""
    earlier = error.__context__
    return earlier is not None and (
        isinstance(earlier, KeyboardInterrupt) or _follows_interrupt(earlier)
    )


def _reason(error: Exception) -> str:
    if isinstance(error, ModuleNotFoundError):
        return not_installed(error.name)
    if isinstance(error, LoadFailed):
        return str(error)
    return "".join(traceback.format_exception(error)).rstrip()
