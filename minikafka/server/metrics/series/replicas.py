"""Metrics for this broker's replicas and log directories."""

from __future__ import annotations

from collections import Counter
from contextlib import suppress
from typing import TYPE_CHECKING

from minikafka.server.metrics.exposition import label

if TYPE_CHECKING:
    from collections.abc import Iterator

    from minikafka.runtime.disk import Disk
    from minikafka.server.broker_services.node_services import BrokerServices
    from minikafka.server.metrics.exposition import Exposition
    from minikafka.server.settings.broker import BrokerSettings


def write_replicas(out: Exposition, services: BrokerServices) -> Iterator[None]:
    """Write log metrics for every local replica, and ISR metrics for the partitions led here."""
    size = out.gauge("kafka_log_log_size", "Bytes in the segments of this replica.")
    start = out.gauge("kafka_log_log_logstartoffset", "Of this replica.")
    end = out.gauge("kafka_log_log_logendoffset", "Of this replica.")
    oldest = out.gauge("kafka_topic_partition_oldest_offset", "The log start offset.")
    current = out.gauge("kafka_topic_partition_current_offset", "The high watermark.")
    replicas = out.gauge("kafka_cluster_partition_replicascount", "How many are assigned.")
    states = [
        (name, out.gauge(f"kafka_cluster_partition_{name}", meaning))
        for name, meaning in (
            ("underreplicated", "1 if the ISR lacks a replica."),
            ("underminisr", "1 if the ISR is below min.insync.replicas."),
            ("atminisr", "1 if the ISR is at min.insync.replicas."),
        )
    ]
    counts: Counter[str] = Counter()
    for partition in list(services.replicas):
        yield
        if partition.retired:
            continue
        labels, log = (
            f'{label("topic", partition.topic)},partition="{partition.index}"',
            partition.log,
        )
        size.add(log.segments.size_bytes, labels)
        start.add(log.log_start_offset, labels)
        end.add(log.log_end_offset, labels)
        counts["replicas"] += 1
        if not partition.is_leader:
            continue
        counts["leaders"] += 1
        oldest.add(log.log_start_offset, labels)
        current.add(partition.high_watermark, labels)
        in_sync, minimum = len(partition.isr), partition.effective_min_isr
        # As in Kafka, replicas that a reassignment is adding do not count as missing from the ISR.
        image = services.image.partition(partition.topic, partition.index)
        wanted = len(partition.replicas) - len(image.adding_replicas if image else ())
        replicas.add(wanted, labels)
        values = (in_sync < wanted, in_sync < minimum, in_sync == minimum)
        for (name, family), value in zip(states, values, strict=True):
            family.add(value, labels)
            counts[name] += value
    _write_counts(out, services, counts)


def _write_counts(out: Exposition, services: BrokerServices, counts: Counter[str]) -> None:
    for name, meaning, value in (
        ("partitioncount", "Replicas on this broker.", counts["replicas"]),
        ("leadercount", "Partitions that it leads.", counts["leaders"]),
        ("underreplicatedpartitions", "Of those that it leads.", counts["underreplicated"]),
        ("underminisrpartitioncount", "Of those that it leads.", counts["underminisr"]),
        ("atminisrpartitioncount", "Of those that it leads.", counts["atminisr"]),
    ):
        out.gauge(f"kafka_server_replicamanager_{name}", meaning).add(value)
    online = services.replicas.log_manager.online_directories
    out.gauge("kafka_log_logmanager_offlinelogdirectorycount", "Of log.dirs.").add(
        len(services.settings.log_dirs) - len(online)
    )


def write_directories(out: Exposition, settings: BrokerSettings, disk: Disk) -> None:
    """Write the free and total disk space of each log directory and of the metadata directory."""
    free = out.gauge("minikafka_log_directory_free_bytes", "What the node may still write there.")
    size = out.gauge("minikafka_log_directory_size_bytes", "Of the file system that it is on.")
    paths = [*(settings.log_dirs if settings.is_broker else ())]
    for path in dict.fromkeys([*paths, settings.metadata_log_dir or settings.log_dirs[0]]):
        with suppress(OSError):  # The directory does not exist yet, or is offline.
            free.add(disk.free_space(path), label("directory", path))
            size.add(disk.total_space(path), label("directory", path))
