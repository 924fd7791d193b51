"""Diagnoses partitions that look healthy in the metadata, although their leader has no log."""

from collections.abc import Iterator

from minikafka.doctor.findings import Finding
from minikafka.doctor.judging.wording import named, partition_names
from minikafka.doctor.observations import ClusterState


def judge_missing_logs(state: ClusterState) -> Iterator[Finding]:
    """Yield a finding for each broker that leads partitions for which it has no log."""
    missing = state.leaders_without_log
    for broker_id in sorted(set(missing.values())):
        names = partition_names(each for each, leader in missing.items() if leader == broker_id)
        yield Finding(
            "leader-without-log",
            f"Broker {broker_id} leads {named('partition', names)}, but has no log there, so "
            "clients can neither write nor read.",
            "The broker may still be creating many logs. Otherwise, its output names the error, "
            "such as a full disk, a lack of file descriptors, or a topic name that its file system "
            "cannot hold. The broker keeps trying, so remove that cause.",
            names,
        )
