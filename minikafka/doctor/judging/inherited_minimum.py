"""Diagnoses topics that have three replicas, but inherit `min.insync.replicas=1`.

A cluster keeps the minimum with which it began. No node raises it, because a stored 1 may be an
operator's choice, and a topic with two replicas would then need both.
"""

from collections.abc import Iterator, Sequence

from minikafka.doctor.findings import Finding
from minikafka.doctor.judging.replication import MIN_ISR, known_brokers
from minikafka.doctor.judging.wording import command, named, set_config
from minikafka.doctor.observations import ClusterState


def judge_inherited_minimum(state: ClusterState) -> Iterator[Finding]:
    """Yield a finding unless a node's file sets the minimum, which shows a choice.

    The file of a broker that does not respond is unknown, and a higher minimum could stop writes
    until that broker returns.
    """
    if state.own_min_isr or not known_brokers(state) <= state.broker_configs.keys():
        return
    moving = set(state.health.reassigning)  # A partition has extra replicas while it moves.
    counts = {
        name: {len(p.replicas) for i, p in topic.partitions.items() if (name, i) not in moving}
        for name, topic in sorted(state.health.topics.items())
    }
    inheriting = [name for name in counts if name in state.inheriting_min_isr_1]
    if not (exposed := [name for name in inheriting if min(counts[name], default=0) >= 3]):
        return
    steps = command("configs", "alter", "broker", "--set", f"{MIN_ISR}=2")
    if pairs := [name for name in inheriting if 2 in counts[name]]:
        steps = f"{_keep_minimum(pairs)}, so that two replicas survive a failure, and then {steps}"
    unread = [name for name in counts if 2 in counts[name] and name not in state.topic_configs]
    check = f"Make sure that each topic with two replicas has its own {MIN_ISR}. " if unread else ""
    yield Finding(
        "min-isr-inherited",
        f"The cluster's {MIN_ISR}=1 applies to {named('topic', exposed)}, despite three or more "
        "replicas. A single broker can acknowledge a write with acks=all, which is lost if that "
        "broker fails.",
        f"{check}While all replicas are in sync, run {steps}. If 1 is intended, set it in the "
        "brokers' files.",
        tuple(exposed),
    )


def _keep_minimum(topics: Sequence[str]) -> str:
    if len(topics) == 1:
        return set_config(topics[0], MIN_ISR, 1)
    for_each = set_config("TOPIC", MIN_ISR, 1).strip("`")
    return f"`printf '%s\\n' {' '.join(topics)} | xargs -I TOPIC {for_each}`"
