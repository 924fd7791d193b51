"""The controller as a state machine: commands give decisions, records change state.

Its host appends the records of a decision to the metadata log and replays them here at once, so
that the next command is decided on the new state; the response leaves when they are committed. A
controller that is not active only replays.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from minikafka.protocol.apis import ApiKey
from minikafka.server.controller_core import activation
from minikafka.server.controller_core.commands import COMMANDS
from minikafka.server.controller_core.decision import Decision
from minikafka.server.controller_core.nodes import brokers
from minikafka.server.controller_core.periodic_tasks import PeriodicTasks
from minikafka.server.controller_core.state import ControllerState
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
    """Owns the state of the controller: all that is appended, and who is alive."""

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
        """The metadata with everything appended, committed or not."""
        return self.state.image

    # -- replay -----------------------------------------------------------------------------------

    def replay(
        self, records: Sequence[MetadataRecord], *, last_offset: int, epoch: int, wall_ms: int
    ) -> None:
        """Take in one batch of the log."""
        delta = MetadataDelta()
        self._loader.replay_batch(
            records, last_offset=last_offset, epoch=epoch, wall_ms=wall_ms, delta=delta
        )
        self.state.names_changed(delta)

    def skip_control_batch(
        self, *, last_offset: int, epoch: int, wall_ms: int, kraft_version: int | None = None
    ) -> None:
        """Go past a batch that is the quorum's own."""
        self._loader.skip_control_batch(
            last_offset=last_offset, epoch=epoch, wall_ms=wall_ms, kraft_version=kraft_version
        )

    def reload(self, committed: MetadataLoader) -> None:
        """Forget what was appended and never committed: go on from a copy of what was.

        For a controller that is deposed, and for one whose log is continued from a snapshot.
        """
        self._loader = committed.copy()
        self.state.load(self._loader.image)

    def activate(self, bootstrap: Sequence[MetadataRecord], now_ms: int) -> Decision[None]:
        """Take over, with everything in the log replayed; `bootstrap` for a log that is empty."""
        self.state.sessions.begin(self.image.brokers.values(), now_ms)
        self._periodic_tasks.begin(now_ms)
        in_transaction = self._loader.transaction_offset >= 0
        records = activation.activation_records(
            self.state, bootstrap, in_transaction=in_transaction
        )
        return Decision(records, None)

    # -- decide -----------------------------------------------------------------------------------

    def decide(self, request: Message, context: ControllerRequestContext) -> Decision[Message]:
        """Decide one of `COMMANDS`. KafkaError: the request is refused as a whole."""
        return COMMANDS[ApiKey(request.api_key)].decide(self.state, request, context)

    def fence_dead_broker(self, broker_id: int, broker_epoch: int) -> Decision[None]:
        """This process of the broker has ended."""
        return brokers.fence_dead_broker(self.state, broker_id, broker_epoch)

    def run_periodic_tasks(
        self, now_ms: int, *, has_other_nodes: bool, wall_ms: int = 0
    ) -> Decision[bool]:
        """What is due by now without anybody asking; called again at once while it answers True.

        `has_other_nodes` whether anybody but this node follows the log. Tokens end by `wall_ms`.
        """
        return self._periodic_tasks.decide(now_ms, wall_ms, has_other_nodes=has_other_nodes)

    def next_due_ms(self, *, has_other_nodes: bool) -> float:
        """When the next periodic task is due if nothing else happens; may be infinite."""
        return self._periodic_tasks.next_due_ms(has_other_nodes=has_other_nodes)
