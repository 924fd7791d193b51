"""Compare everyday loads on minikafka with an authorizer and 1,000 ACLs, and without them."""

from collections.abc import Sequence

from bench.acls.bindings import LOAD_TEAM
from bench.acls.comparison import CONTESTANTS, AclComparison
from bench.command_line import run_main
from bench.everyday import secured_loads
from bench.everyday.feature_cost import run_feature_cost
from bench.everyday.load import Load


def all_scenarios() -> list[Load]:
    return secured_loads(LOAD_TEAM, flushes=True)


def scenario_names() -> list[str]:
    return [each.name for each in all_scenarios()]


def main(words: Sequence[str]) -> int:
    # The cost is close to the measurement noise, so this suite runs more rounds than the others.
    return run_feature_cost(
        "acls", __doc__, all_scenarios(), AclComparison, CONTESTANTS, words, rounds=9
    )


if __name__ == "__main__":
    run_main(main)
