"""Diagnoses disks that are full or nearly full, and advises how to free space."""

from collections import Counter
from collections.abc import Iterator

from minikafka.doctor.findings import Finding
from minikafka.doctor.judging.wording import command, duration, set_config, some
from minikafka.doctor.observations import ClusterState, Directory
from minikafka.operations.health import is_full, is_nearly_full
from minikafka.server.disk_reserve import Reserve
from minikafka.text.wording import size_text
from minikafka_client import LogDirDescription

_WORTH_DELETING_BYTES = 1 << 20


def judge_brokers_disks(state: ClusterState) -> Iterator[Finding]:
    """Yield a finding for each log directory for which its broker reports little free space."""
    for broker_id, directories in sorted(state.log_dirs.items()):
        for each in directories:
            if not _is_short(each):
                continue
            sizes = Counter[str]()
            for topic_partition, replica in each.replicas.items():
                sizes[topic_partition.topic] += replica.size_bytes
            condition = (
                "has no space or inodes left for the records of producers"
                if is_full(each)
                else f"has only {size_text(each.usable_bytes)} free"
            )
            of_total = f" of its {size_text(each.total_bytes)}" if each.total_bytes > 0 else ""
            yield Finding(
                "disk-full",
                f"The disk of {each.path} on broker {broker_id} {condition}. Partitions use "
                f"{size_text(sizes.total())}{of_total}.",
                f"{_ways_to_delete(state, sizes)}To keep all records, enlarge the disk"
                f"{_way_to_move(state, broker_id, sizes)}.",
                (each.path,),
            )


def _ways_to_delete(state: ClusterState, sizes: Counter[str]) -> str:
    """Name the largest topics, and the commands that shrink the largest one of an application."""
    ranked = [(name, count) for name, count in sizes.most_common() if count]
    if not ranked:
        return ""
    largest = some(f"{name} ({size_text(count)})" for name, count in ranked[:3])
    text = f"The most space is used by {largest}. "
    # Topics such as __consumer_offsets and _schemas must never be deleted.
    topic = next((name for name, _ in ranked if not name.startswith("_")), None)
    if topic is None or sizes[topic] < _WORTH_DELETING_BYTES:
        return text
    configs, ways = state.topic_configs.get(topic, {}), []
    if "delete" in configs.get("cleanup.policy", "delete"):
        retention_ms = int(configs.get("retention.ms", -1))
        shorter_ms = 3_600_000 if retention_ms < 0 else min(retention_ms // 2, 3_600_000)
        ways += [
            f"its segments that were written over {duration(shorter_ms)} ago with "
            f"{set_config(topic, 'retention.ms', shorter_ms)}",
            f"all its records with {command('topics', 'delete-records', topic)}",
        ]
    ways.append(f"the topic with {command('topics', 'delete', topic)}")
    return f"{text}If you can spare data of {topic} on all brokers, delete {', or '.join(ways)}. "


def _way_to_move(state: ClusterState, broker_id: int, sizes: Counter[str]) -> str:
    """Name the command that moves the largest topic for which the other brokers suffice."""
    others = [
        each
        for each, directories in sorted(state.log_dirs.items())
        if each != broker_id and not any(map(_is_short, directories))
    ]
    for name, count in sizes.most_common():
        topic = state.health.topics.get(name)
        factors = (len(each.replicas) for each in topic.partitions.values()) if topic else ()
        if count >= _WORTH_DELETING_BYTES and 0 < max(factors, default=0) <= len(others):
            brokers = ",".join(map(str, others))
            moving = command("partitions", "reassign", name, "--brokers", brokers, "--execute")
            return f", or move {name} to other brokers with {moving}"
    return ""


def _is_short(directory: LogDirDescription) -> bool:
    return is_full(directory) or is_nearly_full(directory.total_bytes, directory.usable_bytes)


def judge_local_disk(directory: Directory, reserve_bytes: int | None) -> Iterator[Finding]:
    """Yield a finding if a directory on this machine is short of bytes or inodes."""
    space = directory.space
    if space is None or not space.total_bytes:
        return
    reserve = Reserve.of(space, reserve_bytes)
    if space.free_inodes < 2 * reserve.inodes:
        free = f"{space.free_inodes} of its {space.total_inodes} inodes free"
    elif is_nearly_full(space.total_bytes, space.free_bytes) or not reserve.fits(space, 2):
        free = f"{size_text(space.free_bytes)} free out of {size_text(space.total_bytes)}"
    else:
        return
    yield Finding(
        "disk-full",
        f"The disk of {directory.path} has only {free}.",
        "Stop any other program that is filling the disk, and start the node if it is not running. "
        f"Then find the largest topics with {command('topics', 'sizes')}, and move them to other "
        "brokers, or delete them or lower their retention.ms, which affects all their replicas. Do "
        "not delete segment files manually.",
        (directory.path,),
    )
