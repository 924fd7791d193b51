"""The table of the sizes whose costs multiply. Each row runs on a new node.

Add a row for each new request or background job whose work is a product of two sizes, such as a
request's elements and the stored state that each of them touches. `bench.long_turns` grows single
sizes, and `frames.py` the arrays of a request to a node without state.
"""

import sys
from collections.abc import Callable
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import NamedTuple

from long_runs.wide_requests.products import access, coordinators, topics
from long_runs.wide_requests.products.stage import MAX_TURN_S, Stage
from long_runs.wide_requests.run import running

_ONE_STEP_S = 0.5
"""The bound for work that is never split, such as a controller's decision.

See docs/design/requests.md#time-slices.
"""
_SETTINGS = {
    "offsets.topic.num.partitions": "1",
    "offsets.retention.check.interval.ms": str(coordinators.EXPIRY_INTERVAL_S * 1000),
    "group.initial.rebalance.delay.ms": "0",
    "group.streams.initial.rebalance.delay.ms": "0",
}


class Product(NamedTuple):
    grow: Callable[[Stage], None]
    sizes: str
    max_turn_s: float = MAX_TURN_S


_TABLE = (
    Product(access.hosts_and_names, "2,000 hosts in ACLs for all topics x 2,900 names"),
    Product(access.prefixes_and_names, "239 lengths of ACL prefixes x 2,900 names"),
    Product(access.filters_and_acls, "a filter or a check for any topic x 50,000 ACLs"),
    Product(access.deletions_and_acls, "2,900 filters or 3,000 removals x 6,000 ACLs", _ONE_STEP_S),
    Product(access.tokens_and_renewers, "150 delegation tokens x 2,900 renewers"),
    Product(access.renewals_and_tokens, "a renewal x 10,000 delegation tokens"),
    Product(access.users_and_credentials, "40,000 named users x 40,000 SCRAM credentials"),
    Product(access.quotas_and_entities, "2 quotas x 25,000 entities"),
    Product(topics.topics_and_partitions, "1,000 topics x 4 partitions or all configs"),
    Product(topics.configs_and_topics, "a changed config x 2,000 topics", _ONE_STEP_S),
    Product(topics.appended_and_listed_elements, "10 lists x 7,000 x 7,000 elements", _ONE_STEP_S),
    Product(topics.keys_and_keys, "15,000 x 15,000 config keys with a duplicate", _ONE_STEP_S),
    Product(topics.producers_and_partitions, "800 producers x 100 partitions"),
    Product(topics.deletions_and_partitions, "1,000 deletions x 1,000 checkpointed partitions"),
    Product(topics.waiting_fetches_and_partitions, "100 waiting fetches x 1,000 partitions"),
    Product(topics.refused_fetches_and_partitions, "10 refusals x 5,000 partitions", _ONE_STEP_S),
    Product(topics.batches_and_headers, "100 compressed records x 20,000 headers"),
    Product(coordinators.groups_and_offsets, "100 groups x 2,000 offsets"),
    Product(coordinators.topics_and_pending_offsets, "1,400 topics x 4,000 transactional offsets"),
    Product(coordinators.transactions_and_partitions, "500 additions x 2,900 partitions"),
    Product(coordinators.patterns_and_transactional_ids, "1,000 instructions x 5,000 characters"),
    Product(coordinators.keys_and_characters, "2,900 coordinator keys x 250 characters"),
    Product(coordinators.joins_and_protocols, "100 joins x 2,900 new protocols"),
    Product(coordinators.classic_members_and_topics, "100 members x 20,000 topics", _ONE_STEP_S),
    Product(coordinators.consumer_members_and_topics, "200 members x 1,000 topics"),
    Product(coordinators.share_members_and_topics, "200 members x 1,000 topics"),
    Product(coordinators.share_groups_and_partitions, "20 share groups x 500 partitions"),
    Product(coordinators.patterns_and_topics, "100 large patterns x 1,000 topics"),
    Product(coordinators.subtopologies_and_partitions, "2,000 subtopologies x 200 partitions"),
)
PRODUCTS = {each.grow.__name__.replace("_", "-"): each for each in _TABLE}


def try_product(name: str) -> list[str]:
    """Run one row of the table, print its figures, and return its violations of the bounds."""
    product = PRODUCTS[name]
    sys.stdout.write(f"{name}: {product.sizes}\n")
    with (
        TemporaryDirectory() as directory,
        running(Path(directory), _SETTINGS) as run,
        run.node.log_in("admin") as peer,
    ):
        product.grow(Stage(run, peer, product.max_turn_s))
    return [f"{name}: {fault.strip()}" for fault in run.faults]
