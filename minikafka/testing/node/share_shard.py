"""Reads and replaces the share partition states in one partition of `__share_group_state`."""

from collections.abc import Mapping

from minikafka.server.coordinators.decision import CurrentTime, Decision
from minikafka.server.coordinators.group.modern.group import FIRST_EPOCH
from minikafka.server.coordinators.runtime.coordinator_context import CoordinatorContext
from minikafka.server.coordinators.share import records
from minikafka.server.coordinators.share.coordinator_shard import ShareCoordinatorShard
from minikafka.server.coordinators.share.state import SharePartitionKey, ShareState, StateBatch
from minikafka.server.coordinators.share_service import ShareCoordinators
from minikafka.server.metadata.image import MetadataImage
from minikafka.testing.ipc.specs import QueuePartition, QueueProgress
from minikafka.testing.node.shard_writer import ShardWriter


class ShareShard(ShardWriter):
    """Gives the test kit short-lived access to the share partition states in one loaded partition
    of `__share_group_state`.
    """

    def __init__(
        self,
        context: CoordinatorContext[ShareCoordinatorShard],
        runtime: ShareCoordinators,
        image: MetadataImage,
    ) -> None:
        super().__init__(context)
        self._states = context.shard.states
        self._runtime = runtime
        self._image = image

    def progress(self) -> dict[QueuePartition, QueueProgress]:
        """Return the stored progress of every share partition whose topic still exists."""
        topics = self._image.topics_by_id
        return {
            (key.group_id, topics[key.topic_id].name, key.partition): QueueProgress(
                state.start_offset, state.delivery_complete_count, state.batches
            )
            for key, state in self._states.items()
            if key.topic_id in topics
        }

    def restore(self, wanted: Mapping[QueuePartition, QueueProgress]) -> None:
        """Delete all share partition states in this partition of `__share_group_state`, and write
        those states in `wanted` whose keys map to this partition.
        """

        def decide(decision: Decision, now: CurrentTime) -> None:
            decision.records += map(records.tombstone, self._states)
            for (group, topic, index), progress in wanted.items():
                key = SharePartitionKey(group, self._image.topics[topic].topic_id, index)
                if self._runtime.partition_for(key.coordinator_key) == self.index:
                    leader_epoch = self._image.topics[topic].partitions[index].leader_epoch
                    state = _state(progress, leader_epoch, now)
                    decision.records.append(records.snapshot_record(key, state))

        self.write(decide)


def _state(progress: QueueProgress, leader_epoch: int, now: CurrentTime) -> ShareState:
    """Build the state of a share partition from saved progress, with the lowest state epoch.

    A restore also recreates the share group. If the state had a higher epoch, the share coordinator
    would reject the new group's requests as fenced. `leader_epoch` must be the present one, or the
    leader would take the progress for that of a log which has lost records.
    """
    return ShareState(
        snapshot_epoch=0,
        state_epoch=FIRST_EPOCH,
        leader_epoch=leader_epoch,
        start_offset=progress.start_offset,
        delivery_complete_count=progress.delivery_complete_count,
        created_ms=now.wall_ms,
        written_ms=now.wall_ms,
        batches=tuple(map(StateBatch._make, progress.batches)),
    )
