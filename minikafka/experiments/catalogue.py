"""The list of all experiments, in the order in which reports show them."""

from collections.abc import Sequence
from typing import Final

from minikafka.experiments.experiment import Experiment
from minikafka.experiments.questions.cluster import (
    controller,
    failures,
    leader_balance,
    partitions,
    quorum,
    replica_lag,
    replication,
    usual_values,
    zero_copy,
)
from minikafka.experiments.questions.consuming import (
    assignors,
    queue_or_group,
    rebalances,
    who_assigns,
)
from minikafka.experiments.questions.producing import (
    acks,
    batching,
    compression,
    failed_batch,
    hot_keys,
    null_keys,
    ordering,
)

EXPERIMENTS: Final[Sequence[Experiment]] = (
    batching.EXPERIMENT,
    acks.EXPERIMENT,
    ordering.EXPERIMENT,
    failed_batch.EXPERIMENT,
    compression.EXPERIMENT,
    hot_keys.EXPERIMENT,
    null_keys.EXPERIMENT,
    partitions.EXPERIMENT,
    controller.EXPERIMENT,
    assignors.EXPERIMENT,
    rebalances.EXPERIMENT,
    who_assigns.EXPERIMENT,
    queue_or_group.EXPERIMENT,
    zero_copy.EXPERIMENT,
    replication.EXPERIMENT,
    failures.EXPERIMENT,
    leader_balance.EXPERIMENT,
    replica_lag.EXPERIMENT,
    quorum.EXPERIMENT,
    usual_values.EXPERIMENT,
)
