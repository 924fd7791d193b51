"""Notes a replicated cluster that could use eligible leader replicas (KIP-966) but does not."""

from collections.abc import Iterator

from minikafka.doctor.findings import Finding
from minikafka.doctor.judging.replication import MIN_ISR, known_brokers
from minikafka.doctor.judging.wording import some
from minikafka.doctor.observations import ClusterState
from minikafka.server.metadata.features import (
    ELIGIBLE_LEADER_REPLICAS,
    METADATA_VERSION,
    steps_to_enable_elr,
)
from minikafka.server.metadata.record_versions import FEATURE_4_0_IV1


def judge_eligible_leaders(state: ClusterState) -> Iterator[Finding]:
    """Yield a note if the feature is supported but disabled, and a partition has replicas."""
    levels = state.features.get(ELIGIBLE_LEADER_REPLICAS)
    if levels is None or not levels.max_level or levels.finalized or not _is_replicated(state):
        return
    yield Finding(
        "eligible-leaders-off",
        f"The cluster has the feature {ELIGIBLE_LEADER_REPLICAS} disabled. If the last in-sync "
        "replica of a partition loses records in a crash, it leads again without them, so "
        "writes with acks=all can be lost although other replicas have them.",
        f"Once all nodes run a version that supports the feature{_metadata_condition(state)}, "
        f"{_steps(state)}",
        (ELIGIBLE_LEADER_REPLICAS,),
        is_note=True,
    )


def _is_replicated(state: ClusterState) -> bool:
    topics = state.health.topics.values()
    return any(len(each.replicas) > 1 for topic in topics for each in topic.partitions.values())


def _metadata_condition(state: ClusterState) -> str:
    levels = state.features.get(METADATA_VERSION)
    if levels is not None and (levels.finalized or 0) >= FEATURE_4_0_IV1:
        return ""
    return f", and you have raised {METADATA_VERSION} to {FEATURE_4_0_IV1} or higher"


def _steps(state: ClusterState) -> str:
    """Return the steps, with a value only if storing it would change no broker's minimum ISR."""
    if (stored := state.stored_min_isr) is not None:
        # A command with this value would undo the remedy of `min-isr-ignored`.
        return f"{steps_to_enable_elr()}. The value {stored} is already stored, so skip storing."
    values = [state.broker_configs.get(each, {}).get(MIN_ISR) for each in known_brokers(state)]
    known = sorted({int(each) for each in values if each is not None})
    if len(known) > 1:
        return f"{steps_to_enable_elr()}. The brokers have the values {some(known)}, so choose N."
    if None in values or not known:
        return f"{steps_to_enable_elr()}. Look up N, because not every broker has reported it."
    return f"{steps_to_enable_elr(known[0])}."
