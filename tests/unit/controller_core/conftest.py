"""Fixtures for a standalone controller whose decisions are replayed immediately."""

from collections.abc import Callable
from random import Random
from typing import Any
from uuid import UUID

import pytest

from minikafka.protocol.messages import broker_heartbeat, broker_registration
from minikafka.protocol.types import Message
from minikafka.server.controller_core.activation import bootstrap_feature_records
from minikafka.server.controller_core.controller import ClusterController
from minikafka.server.controller_core.decision import ControllerRequestContext, Decision
from minikafka.server.metadata.features import SUPPORTED
from minikafka.server.settings.broker import BrokerSettings

CLUSTER_ID = "4L6g3nShT-eMCtK--X86sw"


class ControllerBench:
    """Drives one controller. `log` holds all records, and `now_ms` is the simulated loop time."""

    def __init__(self, **settings: str) -> None:
        random = Random(7)
        values = {"node.id": "1", "process.roles": "broker,controller"}
        values |= {
            "controller.quorum.voters": "1@localhost:9093",
            "listeners": "PLAINTEXT://localhost:9092,CONTROLLER://localhost:9093",
            "controller.listener.names": "CONTROLLER",
        }
        values |= {key.replace("_", "."): value for key, value in settings.items()}
        self.now_ms = 0
        self.log: list[Any] = []
        self.controller = ClusterController(
            cluster_id=CLUSTER_ID,
            settings=BrokerSettings.parse(values),
            random=random,
            new_uuid=lambda: UUID(int=random.getrandbits(128), version=4),
        )
        self.controller.state.voter_count = lambda: 1

    @property
    def image(self) -> Any:
        return self.controller.image

    def decide(self, request: Message, version: int | None = None) -> Decision[Any]:
        """Decide `request` in `version`, by default the newest, without appending the records."""
        context = ControllerRequestContext(
            request.versions[1] if version is None else version, self.now_ms
        )
        return self.controller.decide(request, context)

    def take[ResponseT](self, decision: Decision[ResponseT]) -> ResponseT:
        """Append and replay a decision's records, and return its response."""
        if decision.records:
            self.log += decision.records
            last = self.controller.image.offset + len(decision.records)
            self.controller.replay(
                decision.records, last_offset=last, epoch=1, wall_ms=1_000 + self.now_ms
            )
        return decision.response

    def activate(self) -> None:
        self.take(self.controller.activate(bootstrap_feature_records(), self.now_ms))

    def register(
        self,
        broker_id: int,
        *,
        rack: str | None = None,
        previous_epoch: int = -1,
        incarnation: int | None = None,
        **fields: Any,
    ) -> int:
        """Register a broker process, which starts fenced, and return its broker epoch."""
        request = self.registration(broker_id, rack, previous_epoch, incarnation)
        for name, value in fields.items():
            setattr(request, name, value)
        return int(self.take(self.decide(request)).broker_epoch)

    def registration(
        self, broker_id: int, rack: str | None, previous_epoch: int, incarnation: int | None
    ) -> broker_registration.BrokerRegistrationRequest:
        number = len(self.log) + 1000 if incarnation is None else incarnation
        return broker_registration.BrokerRegistrationRequest(
            broker_id=broker_id,
            cluster_id=CLUSTER_ID,
            incarnation_id=UUID(int=number),
            listeners=[
                broker_registration.Listener(name="PLAINTEXT", host="h", port=9000 + broker_id)
            ],
            features=[
                broker_registration.Feature(
                    name=name, min_supported_version=low, max_supported_version=high
                )
                for name, (low, high) in SUPPORTED.items()
            ],
            rack=rack,
            log_dirs=[UUID(int=1000 + broker_id)],
            previous_broker_epoch=previous_epoch,
        )

    def heartbeat(
        self, broker_id: int, *, offset: int | None = None, **wants: Any
    ) -> broker_heartbeat.BrokerHeartbeatResponse:
        request = broker_heartbeat.BrokerHeartbeatRequest(
            broker_id=broker_id,
            broker_epoch=self.image.brokers[broker_id].epoch,
            current_metadata_offset=self.image.offset if offset is None else offset,
            **wants,
        )
        return self.take(self.decide(request))

    def periodic(self, *, has_other_nodes: bool = False) -> list[Any]:
        """Run all periodic tasks that are due, and return their records."""
        before = len(self.log)
        while self.take(
            self.controller.run_periodic_tasks(self.now_ms, has_other_nodes=has_other_nodes)
        ):
            pass
        return self.log[before:]

    def up(self, *broker_ids: int, racks: dict[int, str] | None = None) -> None:
        """Register brokers and unfence them."""
        for broker_id in broker_ids:
            self.register(broker_id, rack=(racks or {}).get(broker_id))
            self.heartbeat(broker_id)

    def partition(self, topic: str, index: int = 0) -> Any:
        return self.image.topics[topic].partitions[index]


@pytest.fixture
def make_bench() -> Callable[..., ControllerBench]:
    return ControllerBench


@pytest.fixture
def bench() -> ControllerBench:
    """Return an active controller with one unfenced broker."""
    made = ControllerBench()
    made.activate()
    made.up(1)
    return made
