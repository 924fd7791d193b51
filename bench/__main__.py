"""Compare minikafka with Apache Kafka, print tables with ratios, and save all
rounds as JSON. By default, the suites `everyday`, `calm` and `micro` run five rounds.
"""

import argparse
import sys
import textwrap
from collections.abc import Sequence
from functools import partial

from bench.catalogue import (
    CALM,
    EVERYDAY,
    MAIN,
    MICRO,
    SUITES,
    Selection,
    Suite,
    UnknownName,
    select,
)
from bench.command_line import INSTALL, SHARED_OPTIONS, add_shared_option, exit_status, run_main

DEFAULT = (EVERYDAY.name, CALM.name, MICRO.name)
QUICK = ("orders-plain", "confluent-orders", "bulk-librdkafka", "micro/start")


def parser() -> argparse.ArgumentParser:
    suites = "\n".join(f"  {_heading(suite)}" for suite in SUITES)
    found = argparse.ArgumentParser(
        "python -m bench",
        description=__doc__,
        formatter_class=argparse.RawDescriptionHelpFormatter,
        epilog=f"suites:\n{suites}\n\nInstall the required packages with `{INSTALL}`.\n"
        "To measure only minikafka or your own cluster in a minute, run `minikafka bench`.",
    )
    found.add_argument("--list", action="store_true", help="list the suites and their scenarios")
    found.add_argument(
        "--quick",
        action="store_true",
        help="run four scenarios with fewer rounds and a shorter warm-up, in about three minutes; "
        "with --only, shorten the selected scenarios instead",
    )
    found.add_argument(
        "--only",
        action="append",
        metavar="NAME",
        help="run only this suite, this SUITE/SCENARIO, or the scenarios whose names start with "
        "NAME; may be repeated",
    )
    for name in SHARED_OPTIONS:
        add_shared_option(found, name)
    main_only = found.add_argument_group(
        "options of the suites everyday, calm, micro, tls, slow and variants"
    )
    main_only.add_argument(
        "--warm-up",
        type=float,
        metavar="FACTOR",
        help="multiply the time limit for the warm-up of a JVM or a JIT interpreter by FACTOR",
    )
    main_only.add_argument(
        "--report",
        action="store_true",
        help="write an HTML report; without --only or --quick, also run the experiments",
    )
    main_only.add_argument("--full", action="store_true", help="run the experiments at full size")
    return found


def _heading(suite: Suite) -> str:
    return f"{suite.name:14}{suite.description} (about {suite.duration})"


def _list(selection: Selection) -> None:
    """Print an overview to a terminal, or one value for `--only` per line to a pipe."""
    for suite, chosen in selection.items():
        names = [name for name in suite.scenario_names() if None in chosen or name in chosen]
        if sys.stdout.isatty():
            lines = textwrap.wrap(", ".join(names), 64, break_on_hyphens=False)
            print(_heading(suite), *(f"{'':16}{line}" for line in lines), sep="\n")
        else:
            prefix = "" if suite.module == MAIN else f"{suite.name}/"
            whole = [suite.name] if None in chosen else []
            print(*whole, *(prefix + name for name in names), sep="\n")


def _run_main_suites(selection: Selection, given: argparse.Namespace) -> int:
    options = argparse.Namespace(**vars(given))
    options.rounds = given.rounds or (3 if given.quick else 5)
    if given.warm_up is None:
        options.warm_up = 0.5 if given.quick else 1.0
    return int(EVERYDAY.program().run_selection(selection, options))


def _run_suite(suite: Suite, names: Sequence[str | None], options: argparse.Namespace) -> int:
    """Run a suite's own program with those of the given options that it accepts."""
    print(f"\nSuite {suite.name}: {suite.description}\n", flush=True)
    words = ["--rounds=1"] if options.quick and "rounds" in suite.options else []
    for name in (*SHARED_OPTIONS, "warm-up", "report"):
        value = getattr(options, name.replace("-", "_"))
        if value and name in suite.options:
            values = value if isinstance(value, list) else [value]
            words += [f"--{name}" if each is True else f"--{name}={each}" for each in values]
        elif value:
            print(f"--{name} does not apply to the suite {suite.name}.", file=sys.stderr)
    statuses = [suite.program().main(words)] if None in names else []
    if only := [f"--only={name}" for name in names if name]:
        statuses.append(suite.program().main(words + only))
    return int(max(statuses))


def main(words: Sequence[str]) -> int:
    options = parser().parse_args(words)
    default = [suite.name for suite in SUITES] if options.list else DEFAULT
    try:
        selection = select(options.only or (QUICK if options.quick else default))
    except UnknownName as error:
        sys.exit(str(error))
    if options.list:
        _list(selection)
        return 0
    together = {suite: names for suite, names in selection.items() if suite.module == MAIN}
    programs = [partial(_run_main_suites, together, options)] if together else []
    programs += [
        partial(_run_suite, suite, names, options)
        for suite, names in selection.items()
        if suite not in together
    ]
    return max(map(exit_status, programs))


if __name__ == "__main__":
    run_main(main)
