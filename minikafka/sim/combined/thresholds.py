"""Parts that make a short run take the paths of a large cluster in production.

Much code runs only above a size that no simulated log, request or cluster reaches. Each group in
`LOWERED` replaces some related limits of the product with the smallest values that work. A module
that imports a limit by its name has its own copy, and needs its own entry.
"""

import logging
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from typing import Final
from unittest.mock import patch

from minikafka.sim.runner import Part, Patches

LOWERED: Final[dict[str, dict[str, int]]] = {
    # Like librdkafka, the SDK's consumers and the auditor use no fetch sessions.
    "implicit sessions": {"protocol.packed_fetch.MIN_PARTITIONS": 1},
    "large responses": {
        "server.api.discovery.topic_metadata._WORK_PER_STEP": 1,
        "server.dispatch.long_responses._MAX_STRUCTS_PER_STEP": 3,
        "server.network.region_sender.READ_BYTES": 300,
        "server.replication.fetch.reading._IN_MEMORY_MAX_BYTES": 100,
    },
    "wide fetches": {
        "server.api.partitions.fetch.MAX_PARTITIONS": 1,
        "server.api.partitions.fetch_wide.MAX_PARTITIONS": 1,
        "server.api.partitions.fetch_wide._ENCODED_PER_STEP": 1,
    },
    "large compactions": {
        "server.log.compaction.batch_filter.CANDIDATES_PER_STEP": 1,
        "server.log.compaction.compaction_pass.BYTES_PER_STEP": 200,
        "server.log.compaction.compaction_pass.GROUP_SEGMENTS_MAX": 2,
        "server.log.compaction.offset_map.RECENT_KEYS_MAX": 2,
        "server.log.compaction.offset_map._ENTRIES_PER_STEP": 1,
        "server.log.compaction.record_positions.RECORDS_PER_STEP": 2,
        "server.replication.storage.log_cleaner.EARLY_ROLL_BYTES": 300,
    },
    "long logs": {
        "server.log.producers.snapshots.PRODUCERS_PER_STEP": 1,
        "server.log.producers.state.PRODUCERS_PER_STEP": 1,
        "server.log.producers.unstable_transactions._RECENT_COUNT": 1,
        "server.log.reading.aborted_transactions._ENTRIES_PER_STEP": 1,
        "server.log.reading.lookups._RECORDS_PER_STEP": 1,
        "server.log.reading.lookups._SEARCH_STEP_BYTES": 200,
        "server.log.recovery.log_loader._HEADERS_PER_STEP": 1,
        "server.log.recovery.segment_recovery._STEP_BYTES": 200,
        "server.log.segments.indexing._SEARCH_STEP_BYTES": 200,
        "server.log.segments.log_segments._RECENT_BATCHES": 2,
        "server.log.segments.verified_ranges._RANGES_MAX": 1,
        "server.replication.follower.partition_fetch_state._BATCHES_PER_APPEND": 1,
        "server.replication.storage.alter_log_dirs._FINAL_COPY_BYTES": 200,
        "server.replication.storage.maintenance.SEGMENTS_PER_STEP": 1,
    },
    "many logs": {
        "server.node.assignments_manager._REPLICAS_PER_REQUEST": 1,
        "server.replication.storage.creation_queue.IMMEDIATE_LOG_COUNT": 0,
        "server.replication.storage.creation_queue.LOGS_PER_TURN": 1,
        "server.replication.storage.deletion_queue.IMMEDIATE_LOG_COUNT": 0,
        "server.replication.storage.log_cleaner.PARTITIONS_PER_STEP": 1,
        "server.replication.storage.maintenance.PARTITIONS_PER_STEP": 1,
    },
    "busy journals": {
        "server.log.directories.journal.FILE_BYTES": 24 << 10,
        "server.log.directories.journal._GROWTH_BYTES": 8 << 10,
        "server.replication.storage.log_flusher._ENTRY_BYTES": 600,
        "server.replication.storage.log_flusher._ROUND_BYTES": 200,
        "server.replication.storage.log_flusher._SMALL_ENTRY_BYTES": 100,
    },
    "large metadata": {
        "server.controller_core.periodic_tasks.MAX_ELECTIONS_PER_DECISION": 1,
        "server.controller_runtime.quorum_controller.RECORDS_PER_BATCH": 1,
        "server.raft_core.leader.MAX_REPLAYED_RECORDS": 3,
        "server.raft_core.snapshots._RECORDS_PER_BATCH": 3,
        "server.raft_runtime.read_ahead._SNAPSHOT_CHUNK_BYTES": 500,
        "server.raft_runtime.request_handler._RECENT_RECORDS": 1,
        "server.raft_runtime.snapshots._RECORDS_PER_SLICE": 1,
    },
    "large coordinators": {
        "server.broker_services.broker_channels.MAX_ELEMENTS_PER_REQUEST": 1,
        "server.coordinators.group.offsets.commits.MAX_TOMBSTONES_PER_STEP": 1,
        "server.coordinators.runtime.coordinator_context.MAX_TOMBSTONES_PER_STEP": 1,
        "server.coordinators.runtime.coordinator_loader._RECORDS_PER_STEP": 2,
        "server.coordinators.runtime.latest_records.UNDECODED_BYTES_MAX": 200,
    },
    "crowded topics": {"runtime.slices.CROWD_SIZE": 1, "runtime.slices._CROWD_SLICES": 1},
}


class LoweredThresholds(Part):
    """Replaces the constants of one group in `LOWERED`."""

    def __init__(self, values: Mapping[str, int], _world: object) -> None:
        self._values = values

    def patches(self) -> Patches:
        return [patch(f"minikafka.{name}", value) for name, value in self._values.items()]


class InfoLogging(Part):
    """Makes the nodes describe their changes, as they do at their default log level."""

    def patches(self) -> Patches:
        return [_logging_from(logging.INFO)]


@contextmanager
def _logging_from(level: int) -> Iterator[None]:
    logger = logging.getLogger("minikafka")
    usual = logger.level
    logger.setLevel(min(level, logger.getEffectiveLevel()))
    try:
        yield
    finally:
        logger.setLevel(usual)
