"""Checks that no client loses or repeats a record after one fault, except as the manual says.

    PYTHONPATH=tests python -m long_runs.client_faults --only 'kafkajs/abort/Produce'

The run prints each cell that fails, and writes the calls and requests of all cells to a file. It
needs the clients that `make foreign` installs. The exit status is 1 if a failure has no exemption.
With MINIKAFKA_INTEROP_TARGET=kafka, the broker is Apache Kafka.

The producers are those of seven third-party clients and the SDK, with both values of
`transaction.version`. An exemption's cells must pass with the remedy in its row of the guarantees.
A stalled cell is repeated alone. `make client-faults` takes up to 16 minutes, and writes
`build/client-faults.txt`. Run it also when a client's pinned version changes.
"""

import argparse
import asyncio
import re
import sys
import tempfile
import time
from pathlib import Path

from harness.brokers.broker import PROJECT

from long_runs.client_faults.cells import matrix
from long_runs.client_faults.exemptions import unexpected, with_remedies
from long_runs.client_faults.run import PARALLEL, run_cells
from long_runs.client_faults.verdict import Failure, Result


def say(text: str) -> None:
    sys.stdout.write(f"{text}\n")
    sys.stdout.flush()


def _label(result: Result) -> str:
    if not (found := unexpected(result)):
        return "exempt"
    return "stalled" if found == {Failure.STALLED} else "UNEXPECTED"


def main() -> int:
    parser = argparse.ArgumentParser("python -m long_runs.client_faults", description=__doc__)
    parser.add_argument("--only", default="", metavar="REGEX", help="select cells by their names")
    parser.add_argument("--repeat", type=int, default=1, help="run each cell this many times")
    parser.add_argument("--parallel", type=int, default=PARALLEL, help="the cells at a time")
    parser.add_argument("--traces", type=Path, default=PROJECT / "build/client-faults.txt")
    options = parser.parse_args()
    cells = [cell for cell in with_remedies(matrix()) if re.search(options.only, str(cell))]
    if not (cells := cells * options.repeat):
        parser.error(f"no cell matches {options.only!r}")
    say(f"Running {len(cells)} cells. Their traces go to {options.traces}.")
    started = time.monotonic()
    options.traces.parent.mkdir(parents=True, exist_ok=True)
    with options.traces.open("w", buffering=1) as traces, tempfile.TemporaryDirectory() as data:

        def report(result: Result) -> None:
            traces.write(f"{result.with_trace()}\n")
            if result.failures:
                say(f"{_label(result):10} {result}")

        results = asyncio.run(run_cells(cells, Path(data), options.parallel, report))
    failed = [each for each in results if unexpected(each)]
    exempt_count = sum(bool(each.failures) for each in results) - len(failed)
    for result in failed:
        say(f"FAILED     {result}")
    say(
        f"Of {len(results)} cells, {len(failed)} failed and {exempt_count} had only exempt "
        f"failures, in {time.monotonic() - started:.0f} s."
    )
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
