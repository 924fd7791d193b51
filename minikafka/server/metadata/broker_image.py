"""The broker and controller registrations in a metadata image."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from uuid import UUID


class Endpoint(NamedTuple):
    """The address of a listener. `security_protocol` is the protocol's id, with 0 for PLAINTEXT."""

    name: str
    host: str
    port: int
    security_protocol: int = 0


class BrokerImage:
    """A registered broker. `epoch` is the offset of its RegisterBroker record.

    `features` maps each feature name to its lowest and highest supported level. A fenced broker
    leads no partitions and is hidden from clients. `cordoned_log_dirs` is None if the broker has
    not reported any (KIP-1066).
    """

    __slots__ = (
        "broker_id",
        "cordoned_log_dirs",
        "endpoints",
        "epoch",
        "features",
        "fenced",
        "in_controlled_shutdown",
        "incarnation_id",
        "log_dirs",
        "rack",
    )

    def __init__(
        self,
        broker_id: int,
        epoch: int,
        incarnation_id: UUID,
        endpoints: list[Endpoint],
        features: dict[str, tuple[int, int]],
        rack: str | None,
        fenced: bool,
        in_controlled_shutdown: bool,
        log_dirs: list[UUID],
        cordoned_log_dirs: list[UUID] | None = None,
    ) -> None:
        self.broker_id = broker_id
        self.epoch = epoch
        self.incarnation_id = incarnation_id
        self.endpoints = endpoints
        self.features = features
        self.rack = rack
        self.fenced = fenced
        self.in_controlled_shutdown = in_controlled_shutdown
        self.log_dirs = log_dirs
        self.cordoned_log_dirs = cordoned_log_dirs

    def __repr__(self) -> str:
        return f"BrokerImage({self.broker_id} epoch {self.epoch} fenced {self.fenced})"

    def copy(self) -> BrokerImage:
        """Return a shallow copy of this broker registration. Its lists can be shared, because
        metadata records replace them instead of modifying them.
        """
        return BrokerImage(**{name: getattr(self, name) for name in self.__slots__})

    @property
    def is_cordoned(self) -> bool:
        """Whether all of the broker's log directories are closed to new replicas (KIP-1066)."""
        return bool(self.log_dirs) and set(self.log_dirs).issubset(self.cordoned_log_dirs or ())

    @property
    def is_active(self) -> bool:
        """Whether the broker is neither fenced nor in controlled shutdown, and so may lead
        partitions and join an ISR.
        """
        return not self.fenced and not self.in_controlled_shutdown

    def endpoint(self, listener_name: str) -> Endpoint | None:
        for endpoint in self.endpoints:
            if endpoint.name == listener_name:
                return endpoint
        return None


class ControllerImage(NamedTuple):
    """A registered controller (KIP-919)."""

    controller_id: int
    incarnation_id: UUID
    endpoints: list[Endpoint]
    features: dict[str, tuple[int, int]]
    zk_migration_ready: bool = False
