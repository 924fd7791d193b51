"""Runs plain `minikafka bench` on local brokers or an existing cluster, and prints its results."""

import math
import os
import sys
from collections.abc import Mapping, Sequence
from dataclasses import asdict
from typing import Final

from minikafka.cli.terminal.broken_pipe import stop_on_broken_pipe
from minikafka.cli.terminal.output import print_json, print_message, print_table
from minikafka.experiments.benchmark import PARTITIONS, Benchmark, LoadResult, Plan, limit_warnings
from minikafka.experiments.experiment import Options
from minikafka.experiments.lab.meters import OtherLoad, OtherLoadInPauses, describe_machine
from minikafka.experiments.lab.target import open_target
from minikafka.experiments.report.page import load_notices
from minikafka.experiments.table import cell_text
from minikafka.server.settings.safeguards import EMULATE_KAFKA
from minikafka.text.wording import counted

_COLUMNS: Final = {
    "brokers": "BROKERS",
    "load": "LOAD",
    "records_per_s": "RECORDS/S",
    "mb_per_s": "MB/S",
    "p50_ms": "P50-MS",
    "p99_ms": "P99-MS",
    "broker_cores": "BROKER-CPU",
    "client_cores": "CLIENT-CPU",
}


async def run_benchmark(
    plan: Plan, where: Options, settings: Mapping[str, str], *, as_json: bool
) -> None:
    """Measure, and print the results with the producer's `settings` as the user wrote them."""
    benchmark = Benchmark(plan, print_message)
    async with stop_on_broken_pipe(sys.stdout.fileno()):
        other_cores = await (_on_given if where.bootstrap else _on_local)(benchmark, where)
    warnings = list(limit_warnings(benchmark.results, plan, os.process_cpu_count() or 1))
    warnings += [notice.text for notice in load_notices(other_cores)]
    if as_json:
        print_json(
            {
                "machine": describe_machine(),
                "bootstrap": where.bootstrap,
                "record_bytes": plan.record_bytes,
                "partitions": PARTITIONS,
                "producer_settings": settings,
                "results": [_measured(each) for each in benchmark.results],
                "verified_records": benchmark.verified_count,
                "warnings": warnings,
            }
        )
    else:
        _print_report(benchmark, plan, settings, warnings)


async def _on_local(benchmark: Benchmark, where: Options) -> float | None:
    """Measure one broker and three. Return the number of cores that other programs used."""
    other_load = OtherLoad()
    for count in (1, 3):
        print_message(f"Starting {counted(count, 'broker')}")
        # People size their nodes with these figures, so they must include the default flushing.
        async with open_target(where, count, {EMULATE_KAFKA: "false"}) as target:
            await benchmark.measure(target, is_local=True)
    return other_load.cores()


async def _on_given(benchmark: Benchmark, where: Options) -> float | None:
    """Measure an existing cluster. Return the number of cores that other programs used."""
    print_message(f"Measuring {where.bootstrap} on temporary topics named minikafka-bench-*")
    other_load = OtherLoadInPauses()
    await other_load.pause()
    async with open_target(where) as target:
        await benchmark.measure(target, is_local=False)
    await other_load.pause()
    return other_load.cores()


def _measured(result: LoadResult) -> dict[str, str | float | None]:
    """Return the fields of a result, with None for a figure that was not measured."""
    return {
        key: None if isinstance(value, float) and math.isnan(value) else value
        for key, value in asdict(result).items()
    }


def _print_report(
    benchmark: Benchmark, plan: Plan, settings: Mapping[str, str], warnings: Sequence[str]
) -> None:
    results = benchmark.results
    replicas = " and ".join(dict.fromkeys(str(each.replicas) for each in results))
    shown = settings if "acks" in plan.producer_options else {"acks": "all", **settings}
    producer = ", ".join(f"{key}={value}" for key, value in shown.items())
    print(
        f"\n{describe_machine()}\nRecords of {plan.record_bytes:,} bytes without keys, "
        f"{PARTITIONS} partitions, replication factor {replicas}, {producer}\n"
    )
    rows = [[_cell(key, each[key]) for key in _COLUMNS] for each in map(_measured, results)]
    print_table(list(_COLUMNS.values()), rows)
    print("\nThe latencies p50 and p99 are end to end. CPU is in cores, for all brokers together.")
    if math.isnan(results[0].broker_cores):
        print("Broker CPU is measured only on Linux, for brokers that this command starts.")
    print(f"Verified that all {benchmark.verified_count:,} records arrived.", *warnings, sep="\n")


def _cell(key: str, value: str | float | None) -> str:
    text = "-" if value is None else cell_text(value)
    return text if isinstance(value, str) else text.rjust(len(_COLUMNS[key]))
