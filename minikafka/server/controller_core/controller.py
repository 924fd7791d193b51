"""The controller as a state machine. Each request produces a decision (metadata records and a
response), and only replaying records changes the metadata.

The runtime appends the records of each decision to the metadata log and immediately replays them
here, so that the next request sees the new state. The response is sent after the records are
committed. A standby controller only replays records.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from minikafka.protocol.apis import ApiKey
from minikafka.server.controller_core import activation
from minikafka.server.controller_core.commands import COMMANDS
from minikafka.server.controller_core.decision import Decision
from minikafka.server.controller_core.nodes import brokers
from minikafka.server.controller_core.periodic_tasks import PeriodicTasks
from minikafka.server.controller_core.replicas.leadership import awaited_brokers
from minikafka.server.controller_core.state import ControllerState
from minikafka.server.controller_core.write_limit import require_small_write
from minikafka.server.metadata.delta import MetadataDelta
from minikafka.server.metadata.loader import MetadataLoader

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence
    from random import Random
    from uuid import UUID

    from minikafka.protocol.types import Message
    from minikafka.server.controller_core.decision import ControllerRequestContext
    from minikafka.server.metadata.image import MetadataImage
    from minikafka.server.metadata.record_types import MetadataRecord
    from minikafka.server.settings.broker import BrokerSettings


class ClusterController:
    """The controller's state machine, which owns the metadata and the broker sessions.

    Its metadata includes changes that are not committed yet.
    """

    __slots__ = ("_loader", "_periodic_tasks", "state")

    def __init__(
        self,
        *,
        cluster_id: str,
        settings: BrokerSettings,
        random: Random,
        new_uuid: Callable[[], UUID],
    ) -> None:
        self.state = ControllerState(
            cluster_id=cluster_id, settings=settings, random=random, new_uuid=new_uuid
        )
        self._loader = MetadataLoader(self.state.image)
        self._periodic_tasks = PeriodicTasks(self.state)

    @property
    def image(self) -> MetadataImage:
        """The metadata image that includes all appended records, even uncommitted records."""
        return self.state.image

    # -- replay -----------------------------------------------------------------------------------

    def replay(
        self, records: Sequence[MetadataRecord], *, last_offset: int, epoch: int, wall_ms: int
    ) -> None:
        delta = MetadataDelta()
        self._loader.replay_batch(
            records, last_offset=last_offset, epoch=epoch, wall_ms=wall_ms, delta=delta
        )
        self.state.names_changed(delta)

    def skip_control_batch(
        self, *, last_offset: int, epoch: int, wall_ms: int, kraft_version: int | None = None
    ) -> None:
        """Advance the offset of the controller's metadata image past a batch of Raft control
        records. If `kraft_version` is given, store it as the new kraft.version level.
        """
        self._loader.skip_control_batch(
            last_offset=last_offset, epoch=epoch, wall_ms=wall_ms, kraft_version=kraft_version
        )

    def reload(self, committed: MetadataLoader) -> None:
        """Discard all uncommitted changes and continue from a copy of the committed metadata.

        This is needed when the controller loses leadership or loads a snapshot.
        """
        self._loader = committed.copy()
        self.state.load(self._loader.image)

    def activate(self, bootstrap: Sequence[MetadataRecord], now_ms: int) -> Decision[None]:
        """Make this the active controller, and return the first metadata records that it must
        write.

        The whole metadata log must have been replayed. The `bootstrap` records are used only if the
        log has no metadata.version yet, as in a new cluster.
        """
        self.state.sessions.begin(self.image.brokers.values(), now_ms, awaited_brokers(self.state))
        self.state.failure_waits.begin(self.image, now_ms)
        self._periodic_tasks.begin(now_ms)
        in_transaction = self._loader.transaction_offset >= 0
        records = activation.activation_records(
            self.state, bootstrap, in_transaction=in_transaction
        )
        return Decision(records, None)

    # -- decide -----------------------------------------------------------------------------------

    def decide(self, request: Message, context: ControllerRequestContext) -> Decision[Message]:
        """Process a controller request, such as CreateTopics, and return the metadata records to
        write together with the response to send. The request's API must be listed in `COMMANDS`.

        Raises `KafkaError` if the whole request is rejected.
        """
        decision = COMMANDS[ApiKey(request.api_key)].decide(self.state, request, context)
        require_small_write(request.api_key, decision.records, self.state.metadata_version)
        return decision

    def fence_dead_broker(self, broker_id: int, broker_epoch: int) -> Decision[None]:
        return brokers.fence_dead_broker(self.state, broker_id, broker_epoch)

    def run_periodic_tasks(
        self, now_ms: int, *, has_other_nodes: bool, wall_ms: int = 0
    ) -> Decision[bool]:
        """Run the controller's next background task that is due, such as fencing a broker whose
        session has expired.

        Return a `Decision` that holds the metadata records to write. If its `response` is True,
        more tasks may be due, so call this method again immediately. `has_other_nodes` says whether
        any other node replicates the metadata log. `wall_ms` is used to expire delegation tokens.
        """
        return self._periodic_tasks.decide(now_ms, wall_ms, has_other_nodes=has_other_nodes)

    def take_skipped(self, now_ms: int) -> tuple[str, Exception] | None:
        """Return a partition that a decision has left out since the last call, and its exception.
        The periodic tasks then repeat the elections soon.
        """
        skipped, self.state.skipped = self.state.skipped, None
        if skipped is not None:
            self._periodic_tasks.retry_skipped(now_ms)
        return skipped

    def next_due_ms(self, *, has_other_nodes: bool) -> float:
        return self._periodic_tasks.next_due_ms(has_other_nodes=has_other_nodes)
