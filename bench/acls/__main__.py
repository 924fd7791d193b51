"""Compare everyday loads on minikafka with an authorizer and 1,000 ACLs, and without them."""

import sys

from bench.acls.bindings import LOAD_TEAM
from bench.acls.comparison import CONTESTANTS, AclComparison
from bench.everyday import secured_loads
from bench.everyday.feature_cost import run_feature_cost

if __name__ == "__main__":
    loads = secured_loads(LOAD_TEAM, 1.05)
    # The goal is close to the measurement noise, so this suite runs more rounds than the others.
    sys.exit(run_feature_cost("acls", __doc__, loads, AclComparison, CONTESTANTS, rounds=9))
