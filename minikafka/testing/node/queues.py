"""Test kit commands for the share partitions that a node leads and the share state
that it stores.
"""

from __future__ import annotations

from collections.abc import Mapping
from functools import partial
from typing import TYPE_CHECKING, Any

from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.testing.errors import NotReadyError
from minikafka.testing.ipc.specs import QueuePartition, QueueProgress
from minikafka.testing.node.coordinators import active_contexts
lazy from minikafka.testing.node.share_shard import ShareShard

if TYPE_CHECKING:
    from minikafka.server.broker_services.node_services import BrokerServices
    from minikafka.server.broker_services.share.in_flight import Delivery, RecordRange
    from minikafka.server.broker_services.share.led_partition import LedSharePartition


class Queues:
    """The test kit's commands for the share groups on one node.

    The commands do not import the share group modules unless the broker has already imported them.
    Methods that access the share coordinator raise NotReadyError while it is loading a partition of
    `__share_group_state`.
    """

    def __init__(self, services: BrokerServices) -> None:
        self._services = services

    def progress(self, group: str | None = None) -> dict[QueuePartition, QueueProgress]:
        """Return the share partition states that this node stores, for `group` or
        for all groups.
        """
        found = (each for shard in self._shards() for each in shard.progress().items())
        return {key: progress for key, progress in found if group in (None, key[0])}

    def shift_locks(self, by_ms: int) -> None:
        """Move the expiry time of the record locks in all share partitions that this node leads by
        `by_ms`, which may be negative.

        A lock whose new expiry time has passed is released the next time the test kit moves the
        clock.
        """
        for led in self._led():
            if (state := led.state) is not None:
                for first, last, _ in state.held():
                    state.in_flight.change(first, last, partial(_shifted, by_ms))

    def require_stored(self) -> None:
        """Raise NotReadyError while this node is waiting for a share coordinator to store a change
        to the state of a share group.
        """
        states = vars(self._services).get("share_group_states")
        if (states is not None and states.is_busy) or any(led.is_busy for led in self._led()):
            raise NotReadyError(
                "the share coordinator has not yet stored a change of a share group"
            )

    def unload(self) -> None:
        """Unload the share partitions that this node leads, which drops their record locks as a
        leader change does. The next ShareFetch reloads the stored state.

        Raises NotReadyError while a change is still waiting to be stored by a share coordinator.
        """
        self.require_stored()
        for led in self._led():
            led.close(KafkaError(ErrorCode.NOT_LEADER_OR_FOLLOWER))

    async def restore(self, wanted: Mapping[QueuePartition, Any]) -> None:
        """Replace the share partition states that this node's share coordinator stores with the
        saved states in `wanted`.
        """
        for shard in self._shards():
            shard.restore({key: QueueProgress(*each) for key, each in wanted.items()})
            await shard.commit()

    def _led(self) -> list[LedSharePartition]:
        is_loaded = "share" in vars(self._services)
        return list(self._services.share.partitions.led.values()) if is_loaded else []

    def _shards(self) -> list[ShareShard]:
        runtime = self._services.share_coordinators
        if not (contexts := active_contexts(runtime, None)):
            return []
        return [ShareShard(each, runtime, self._services.image) for each in contexts]


def _shifted(by_ms: int, held: RecordRange) -> Delivery:
    return held.delivery._replace(lock_ends_ms=held.delivery.lock_ends_ms + by_ms)
