"""Everyday loads on minikafka with an authorizer and 1,000 ACLs, beside the same without one."""

import argparse
import sys
import tempfile
from pathlib import Path

from bench import report
from bench.__main__ import RESULTS
from bench.acls.comparison import CONTESTANTS, AclComparison
from bench.acls.rights import LOAD_TEAM
from bench.everyday import secured_loads
from bench.everyday.load import runnable
from bench.everyday.rounds import LoadFailed
from minikafka.experiments.runner import interrupt_on_termination


def main() -> int:
    loads = secured_loads(LOAD_TEAM, 1.05)
    parser = argparse.ArgumentParser(prog="python -m bench.acls", description=__doc__)
    # More than elsewhere: the goal is near the noise.
    parser.add_argument("--rounds", type=int, default=9, help="alternations per load")
    parser.add_argument("--only", action="append", choices=[each.name for each in loads])
    parser.add_argument("--directory", type=Path, help="where the brokers keep their data")
    parser.add_argument("--strict", action="store_true", help="exit 1 when a promise is missed")
    options = parser.parse_args()
    if options.rounds < 1:
        parser.error("--rounds must be at least 1")
    loads, left_out = runnable(
        [each for each in loads if not options.only or each.name in options.only]
    )
    if left_out:
        sys.exit("\n".join(left_out))
    with tempfile.TemporaryDirectory(prefix="minikafka-bench-", dir=options.directory) as scratch:
        contest = AclComparison(CONTESTANTS, options.rounds, Path(scratch))
        contest.run(loads)
    names = list(CONTESTANTS)
    print(report.table(loads, contest.results, names))
    path = report.write_json(loads, contest.results, names, RESULTS, prefix="acls-")
    print(f"\nMedians of {options.rounds} rounds; every round is in {path}")
    return 1 if options.strict and report.missed(loads, contest.results, names) else 0


if __name__ == "__main__":
    try:
        with interrupt_on_termination():
            sys.exit(main())
    except LoadFailed as error:
        sys.exit(f"The benchmark has failed: {error}")
    except KeyboardInterrupt:
        sys.exit(130)
