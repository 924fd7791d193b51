"""Compare the CPU time of `minikafka produce` and `minikafka consume` with that of kcat."""

import shutil
import sys
from collections.abc import Sequence

from bench.command_line import run_main, suite_parser
from bench.commands.loads import all_loads
from bench.comparison import BrokerComparison
from bench.contestants import contestants
from bench.running import reported_run


def scenario_names() -> list[str]:
    return [each.name for each in all_loads()]


def main(words: Sequence[str]) -> int:
    options = suite_parser("bench.commands", __doc__, scenario_names(), rounds=5).parse_args(words)
    if not shutil.which("kcat"):
        sys.exit("this suite needs kcat; install it with `apt install kcat` or `brew install kcat`")
    chosen = [each for each in all_loads() if not options.only or each.name in options.only]
    with reported_run(contestants(None, "none"), options, "commands-") as run:
        run.measure(BrokerComparison, chosen)
    return run.exit_status()


if __name__ == "__main__":
    run_main(main)
