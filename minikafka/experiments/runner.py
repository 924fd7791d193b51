"""Runs experiments in sequence, shows their progress and stores their results."""

import asyncio
import logging
import os
import signal
from collections.abc import AsyncIterator, Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager, nullcontext
from datetime import UTC, datetime
from pathlib import Path
from typing import TextIO

from minikafka import __version__
from minikafka.experiments.errors import ExperimentError
from minikafka.experiments.experiment import Environment, Experiment, Measurement, Options
from minikafka.experiments.lab.meters import OtherLoad, OtherLoadInPauses, describe_machine, now_s
from minikafka.experiments.results import Result, Run
from minikafka.experiments.table import Row, median_rows
from minikafka.runtime.clock import WallClock
from minikafka.runtime.parent import stop_signals
from minikafka.testing import ClusterError
from minikafka_client import ClientError


def duration_text(seconds: float) -> str:
    """Format an estimated duration in whole seconds or minutes."""
    return f"{seconds:.0f} s" if seconds < 100 else f"{seconds / 60:.0f} min"


def describe_plan(experiments: Sequence[Experiment], options: Options) -> str:
    """Return a message that lists the experiments to run and estimates their duration."""
    total = duration_text(sum(each.duration_s(options.full) for each in experiments))
    mode = "full" if options.full else "quick"
    names = ", ".join(each.name for each in experiments)
    plan = f"Running experiments in {mode} mode, which takes about {total}: {names}."
    if options.bootstrap:
        plan += (
            f"\nThe experiments put load on {options.bootstrap}. They create topics and groups "
            "named "
            "minikafka-bench-* and delete them afterwards. Measurements that inject faults run "
            "on local brokers instead."
        )
    return plan


def run_all(
    experiments: Sequence[Experiment], options: Options, directory: Path, progress: TextIO
) -> list[Result]:
    """Run each experiment and store its result in `directory`.

    A failed experiment is reported to `progress` and omitted from the returned list.
    """

    def show(text: str) -> None:
        progress.write(text)
        progress.flush()

    directory.mkdir(parents=True, exist_ok=True)
    if not os.access(directory, os.W_OK):
        raise ExperimentError(f"cannot write results to {directory}: the directory is not writable")
    results = []
    for number, experiment in enumerate(experiments, 1):
        show(f"[{number}/{len(experiments)}] {experiment.name} ")
        try:
            result = run_experiment(experiment, options, lambda: show("."))
        except (ExperimentError, ClusterError, ClientError, OSError) as error:
            show(f" FAILED: {str(error) or type(error).__name__}\n")
            continue
        except KeyboardInterrupt:
            show(" interrupted\n")
            raise
        result.save(directory)
        results.append(result)
        show(f" {result.run.duration_s:.0f} s\n")
        for claim in result.refuted():
            show(f"    contradicted by the results: {claim}\n")
    return results


def run_experiment(experiment: Experiment, options: Options, on_row: Callable[[], None]) -> Result:
    """Run all measurements of an experiment and return the result. `on_row` is called after each
    table row is measured.

    Raises `ExperimentError`, or the exception of a client or cluster that failed.
    """
    started_s = now_s()
    other_load = OtherLoad() if options.bootstrap is None else OtherLoadInPauses()

    def pause() -> None:
        if isinstance(other_load, OtherLoadInPauses):
            asyncio.run(other_load.pause())

    pause()
    rows = {}
    for each in experiment.measurements:
        # Keep the clients' warnings for an existing cluster, where no faults are injected.
        is_given = options.bootstrap is not None and each.environment is Environment.ANY_CLUSTER
        rounds = []
        for _ in range(each.round_count(options.full)):
            with nullcontext() if is_given else _without_logging():
                rounds.append(_round(each, options, on_row))
            pause()
        rows[each.name] = median_rows(rounds)
    run = Run(
        date=f"{datetime.fromtimestamp(WallClock().now_ms() / 1000, UTC):%Y-%m-%d %H:%M} UTC",
        machine=describe_machine(),
        version=__version__,
        full=options.full,
        bootstrap=options.bootstrap,
        duration_s=round(now_s() - started_s, 1),
        other_load_cores=other_load.cores(),
    )
    return Result(experiment, run, rows)


@contextmanager
def interrupt_on_termination() -> Iterator[None]:
    """Treat SIGTERM and SIGHUP like Ctrl-C, so that brokers are stopped and topics are deleted."""

    def interrupt(*_: object) -> None:
        signal.raise_signal(signal.SIGINT)

    with ExitStack() as restore:
        # A shell starts background jobs with SIGINT ignored, so restore its default handler. Leave
        # an ignored SIGHUP alone, because that is how nohup works.
        handlers: dict[int, Callable[..., None]] = dict.fromkeys(stop_signals(), interrupt)
        handlers[signal.SIGINT] = signal.default_int_handler
        for number, handler in handlers.items():
            restore.callback(signal.signal, number, signal.signal(number, handler))
        yield


def _round(measurement: Measurement, options: Options, on_row: Callable[[], None]) -> list[Row]:
    def take(row: Row) -> Row:
        on_row()
        return {key: row[key] for key in measurement.columns}

    async def collect(rows: AsyncIterator[Row]) -> list[Row]:
        return [take(row) async for row in rows]

    rows = measurement.measure(options)
    if isinstance(rows, AsyncIterator):
        return asyncio.run(collect(rows))
    return [take(row) for row in rows]


@contextmanager
def _without_logging() -> Iterator[None]:
    """Suppress log messages up to level WARNING while the `with` block runs.

    Brokers and clients log warnings about the faults that experiments inject on purpose.
    """
    before = logging.root.manager.disable
    logging.disable(logging.WARNING)
    try:
        yield
    finally:
        logging.disable(before)
